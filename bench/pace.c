/* Sends records at a fixed rate and measures the latency of each: to its acknowledgement, and to its consumption.
 *
 *     pace BOOTSTRAP TOPIC RATE SIZE WARM_UP_S SECONDS ends|reads [KEY=VALUE...]
 *
 * Latency counts from a record's scheduled time even if the client sends it late, to avoid coordinated omission. With
 * `reads`, a consumer follows the end of all partitions. Prints one JSON object with latency quantiles in milliseconds.
 * KEY=VALUE are the producer's settings.
 */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "rdkafka.h"

#define TIMEOUT_MS 30000

static const double QUANTILES[] = {0.01, 0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 0.995, 0.999, 0.9995, 0.9999, 1.0};

/* Latencies in nanoseconds; one thread writes them. */
struct latencies {
    int64_t *values;
    _Atomic int64_t count;
    int64_t room;
};

static struct latencies acknowledged, read_back;
static int64_t failed;
/* Records scheduled before this time are warm-up and are not measured. */
static int64_t counts_from_ns;
static atomic_int producing = 1, reading = 1, reader_is_there = 0;

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static void fail(const char *what, const char *why) {
    fprintf(stderr, "%s: %s\n", what, why);
    exit(1);
}

static void note(struct latencies *latencies, int64_t due_ns) {
    int64_t count = atomic_load(&latencies->count);
    if (due_ns < counts_from_ns || count == latencies->room)
        return;
    latencies->values[count] = now_ns() - due_ns;
    atomic_store(&latencies->count, count + 1);
}

static void on_delivery(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client;
    (void)opaque;
    int64_t due_ns;
    memcpy(&due_ns, message->payload, sizeof due_ns);
    if (message->err)
        failed++;
    else
        note(&acknowledged, due_ns);
}

static void *serve_deliveries(void *client) {
    while (atomic_load(&producing))
        rd_kafka_poll(client, 50);
    return NULL;
}

static rd_kafka_t *make_client(rd_kafka_type_t type, const char *bootstrap, int count, char **settings) {
    char why[512];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    if (rd_kafka_conf_set(conf, "bootstrap.servers", bootstrap, why, sizeof why))
        fail("bootstrap.servers", why);
    for (int place = 0; place < count; place++) {
        char *key = strdup(settings[place]), *equals = strchr(key, '=');
        if (!equals)
            fail(key, "is not KEY=VALUE");
        *equals = 0;
        if (rd_kafka_conf_set(conf, key, equals + 1, why, sizeof why))
            fail(settings[place], why);
        free(key);
    }
    if (type == RD_KAFKA_PRODUCER)
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    rd_kafka_t *client = rd_kafka_new(type, conf, why, sizeof why);
    if (!client)
        fail("client", why);
    return client;
}

/* Consumes every partition from its end. Sets reader_is_there once it has the end offsets. */
static void *follow(void *arguments) {
    const char *bootstrap = ((const char **)arguments)[0], *topic = ((const char **)arguments)[1];
    char *settings[] = {"group.id=pace", "enable.auto.commit=false"};
    rd_kafka_t *client = make_client(RD_KAFKA_CONSUMER, bootstrap, 2, settings);
    rd_kafka_topic_t *handle = rd_kafka_topic_new(client, topic, NULL);
    const struct rd_kafka_metadata *metadata;
    rd_kafka_resp_err_t error = rd_kafka_metadata(client, 0, handle, &metadata, TIMEOUT_MS);
    if (error)
        fail("metadata", rd_kafka_err2str(error));
    int partitions = metadata->topics[0].partition_cnt;
    rd_kafka_topic_partition_list_t *places = rd_kafka_topic_partition_list_new(partitions);
    for (int partition = 0; partition < partitions; partition++) {
        int64_t low, high;
        error = rd_kafka_query_watermark_offsets(client, topic, partition, &low, &high, TIMEOUT_MS);
        if (error)
            fail("offsets", rd_kafka_err2str(error));
        rd_kafka_topic_partition_list_add(places, topic, partition)->offset = high;
    }
    rd_kafka_assign(client, places);
    rd_kafka_poll_set_consumer(client);
    atomic_store(&reader_is_there, 1);
    while (atomic_load(&reading)) {
        rd_kafka_message_t *message = rd_kafka_consumer_poll(client, 50);
        if (!message)
            continue;
        int64_t due_ns;
        if (!message->err && message->len >= sizeof due_ns) {
            memcpy(&due_ns, message->payload, sizeof due_ns);
            note(&read_back, due_ns);
        }
        rd_kafka_message_destroy(message);
    }
    rd_kafka_topic_partition_list_destroy(places);
    rd_kafka_metadata_destroy(metadata);
    rd_kafka_topic_destroy(handle);
    rd_kafka_consumer_close(client);
    rd_kafka_destroy(client);
    return NULL;
}

static void sleep_until(int64_t due_ns) {
    for (int64_t left = due_ns - now_ns(); left > 0; left = due_ns - now_ns()) {
        struct timespec pause = {left / 1000000000, left % 1000000000};
        nanosleep(&pause, NULL);
    }
}

static int by_size(const void *one, const void *other) {
    int64_t a = *(const int64_t *)one, b = *(const int64_t *)other;
    return (a > b) - (a < b);
}

static void print_latencies(const char *name, struct latencies *latencies) {
    int64_t count = atomic_load(&latencies->count);
    qsort(latencies->values, count, sizeof *latencies->values, by_size);
    printf(", \"%s\": {\"count\": %" PRId64 ", \"quantiles\": [", name, count);
    for (size_t place = 0; count && place < sizeof QUANTILES / sizeof *QUANTILES; place++) {
        int64_t rank = (int64_t)(QUANTILES[place] * count);
        double value_ms = latencies->values[rank < count ? rank : count - 1] / 1e6;
        printf("%s[%g, %.4f]", place ? ", " : "", QUANTILES[place], value_ms);
    }
    printf("]}");
}

int main(int count, char **words) {
    if (count < 8)
        fail("usage", "pace BOOTSTRAP TOPIC RATE SIZE WARM_UP_S SECONDS ends|reads [KEY=VALUE...]");
    const char *bootstrap = words[1], *topic = words[2];
    double rate = atof(words[3]), warm_up_s = atof(words[5]), seconds = atof(words[6]);
    size_t size = atoi(words[4]);
    int reads = !strcmp(words[7], "reads");
    int64_t records = (int64_t)(rate * (warm_up_s + seconds));
    if (size < sizeof(int64_t) || records < 1)
        fail("usage", "records hold at least 8 bytes, and there is at least one");
    acknowledged.room = read_back.room = records;
    acknowledged.values = malloc(records * sizeof(int64_t));
    read_back.values = malloc(records * sizeof(int64_t));
    char *payload = malloc(size);
    if (!acknowledged.values || !read_back.values || !payload)
        fail("memory", strerror(errno));
    memset(payload, 'x', size);

    const char *place[] = {bootstrap, topic};
    pthread_t reader, deliveries;
    counts_from_ns = INT64_MAX;
    if (reads) {
        pthread_create(&reader, NULL, follow, place);
        while (!atomic_load(&reader_is_there))
            sleep_until(now_ns() + 10000000);
    }
    rd_kafka_t *client = make_client(RD_KAFKA_PRODUCER, bootstrap, count - 8, words + 8);
    rd_kafka_topic_t *handle = rd_kafka_topic_new(client, topic, NULL);
    const struct rd_kafka_metadata *metadata;
    rd_kafka_resp_err_t error = rd_kafka_metadata(client, 0, handle, &metadata, TIMEOUT_MS);
    if (error)
        fail("metadata", rd_kafka_err2str(error));
    rd_kafka_metadata_destroy(metadata);
    pthread_create(&deliveries, NULL, serve_deliveries, client);

    int64_t began_ns = now_ns();
    counts_from_ns = began_ns + (int64_t)(warm_up_s * 1e9);
    for (int64_t number = 0; number < records; number++) {
        int64_t due_ns = began_ns + (int64_t)(number * (1e9 / rate));
        sleep_until(due_ns);
        memcpy(payload, &due_ns, sizeof due_ns);
        while (rd_kafka_produce(handle, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY, payload, size, NULL, 0, NULL)) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL)
                fail("produce", rd_kafka_err2str(rd_kafka_last_error()));
            sleep_until(now_ns() + 1000000);
        }
    }
    double took_s = (now_ns() - began_ns) / 1e9;
    rd_kafka_flush(client, TIMEOUT_MS);
    int64_t wanted = atomic_load(&acknowledged.count), deadline_ns = now_ns() + 5000000000;
    while (reads && atomic_load(&read_back.count) < wanted && now_ns() < deadline_ns)
        sleep_until(now_ns() + 1000000);
    atomic_store(&producing, 0);
    atomic_store(&reading, 0);
    pthread_join(deliveries, NULL);
    if (reads)
        pthread_join(reader, NULL);
    int left = rd_kafka_outq_len(client);
    printf("{\"rate\": %.1f, \"failed\": %" PRId64, records / took_s, failed + left);
    print_latencies("acknowledged", &acknowledged);
    print_latencies("read", &read_back);
    printf("}\n");
    return 0;
}
