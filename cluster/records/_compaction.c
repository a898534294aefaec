/* The work that compaction does for each record. broker/log/cleaner/offset_map.py is the reference, and
 * test_offset_map.py checks that both agree.
 *
 * The offset map is a hash table with open addressing, in a buffer that Python owns. A key is stored as its 128-bit
 * SipHash-2-4 under a secret, so that no producer can choose two keys that collide. The bytes come from clients: every
 * read is checked against the end of the record first.
 */
#include "../_python.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "_reader.h"

/* --- SipHash (Aumasson and Bernstein, 2012) */

typedef struct {
    uint64_t low, high;
} Digest;

static inline uint64_t rotate(uint64_t word, int bits)
{
    return word << bits | word >> (64 - bits);
}

static inline void mix(uint64_t v[4], int rounds)
{
    while (rounds--) {
        v[0] += v[1], v[1] = rotate(v[1], 13) ^ v[0], v[0] = rotate(v[0], 32);
        v[2] += v[3], v[3] = rotate(v[3], 16) ^ v[2];
        v[0] += v[3], v[3] = rotate(v[3], 21) ^ v[0];
        v[2] += v[1], v[1] = rotate(v[1], 17) ^ v[2], v[2] = rotate(v[2], 32);
    }
}

static inline void absorb(uint64_t v[4], const uint8_t *bytes, size_t size, uint64_t word)
{
    for (size_t at = 0; at < size; at++)
        word |= (uint64_t)bytes[at] << 8 * at;
    v[3] ^= word;
    mix(v, 2);
    v[0] ^= word;
}

static Digest digest_of(Digest secret, const uint8_t *key, size_t size)
{
    uint64_t v[4] = {secret.low ^ 0x736f6d6570736575, secret.high ^ 0x646f72616e646f6d ^ 0xee,
                     secret.low ^ 0x6c7967656e657261, secret.high ^ 0x7465646279746573};
    size_t whole = size - size % 8;
    for (size_t at = 0; at < whole; at += 8)
        absorb(v, key + at, 8, 0);
    absorb(v, key + whole, size % 8, (uint64_t)size << 56);
    Digest digest;
    v[2] ^= 0xee;
    mix(v, 4);
    digest.low = v[0] ^ v[1] ^ v[2] ^ v[3];
    v[1] ^= 0xdd;
    mix(v, 4);
    digest.high = v[0] ^ v[1] ^ v[2] ^ v[3];
    return digest;
}

/* --- The table */

typedef struct {
    Digest digest;
    /* The latest offset of the key plus one, and 0 in a free slot. */
    int64_t next_offset;
} Slot;

typedef struct {
    Slot *slots;
    size_t count;
} Table;

static Table table_in(const Py_buffer *buffer)
{
    return (Table){buffer->buf, (size_t)buffer->len / sizeof(Slot)};
}

/* Return the slot that has `digest`, or the free one that it would get, or NULL if the table is full. */
static inline Slot *find(Table table, Digest digest)
{
    size_t at = table.count ? digest.low % table.count : 0;
    for (size_t left = table.count; left > 0; left--, at = at + 1 < table.count ? at + 1 : 0) {
        Slot *slot = &table.slots[at];
        if (slot->next_offset == 0 || (slot->digest.low == digest.low && slot->digest.high == digest.high))
            return slot;
    }
    return NULL;
}

/* --- Records */

typedef struct {
    /* The whole record, with its length. */
    Reader bytes;
    int64_t timestamp_delta, offset_delta;
    /* NULL for a record without a key. */
    const uint8_t *key;
    size_t key_size;
    bool has_value;
} Record;

/* Like all functions below, returns false for malformed input. */
static inline bool read_record(Reader *payload, Record *record)
{
    int64_t length;
    record->bytes.at = payload->at;
    if (!read_varint(payload, &length) || length <= 0 || length > payload->end - payload->at)
        return false;
    Reader body = {payload->at + 1, payload->at + length}; /* after the attributes */
    record->bytes.end = payload->at = body.end;
    if (!read_varint(&body, &record->timestamp_delta) || !read_varint(&body, &record->offset_delta))
        return false;
    if (record->offset_delta < 0 || record->offset_delta > INT32_MAX)
        return false;
    if (!read_varint(&body, &length) || length > body.end - body.at)
        return false;
    record->key = length < 0 ? NULL : body.at;
    record->key_size = length < 0 ? 0 : (size_t)length;
    body.at += record->key_size;
    if (!read_varint(&body, &length))
        return false;
    record->has_value = length >= 0;
    return true;
}

static Reader reader_of(const Py_buffer *buffer)
{
    const uint8_t *start = buffer->len ? buffer->buf : (const void *)"";
    return (Reader){start, start + buffer->len};
}

static bool is_well_formed(Reader payload, long long record_count, long long base_offset)
{
    Record record;
    for (long long left = record_count; left > 0; left--)
        if (!read_record(&payload, &record))
            return false;
    return record_count >= 0 && payload.at == payload.end && base_offset >= 0 && base_offset < INT64_MAX - INT32_MAX;
}

/* --- The functions of the module */

static PyObject *put_keys(PyObject *module, PyObject *arguments)
{
    Py_buffer slots, bytes;
    unsigned long long low, high;
    long long record_count, base_offset, start_offset, added = 0;
    if (!PyArg_ParseTuple(arguments, "w*(KK)y*LLL", &slots, &low, &high, &bytes, &record_count, &base_offset,
                          &start_offset))
        return NULL;
    Reader payload = reader_of(&bytes);
    Record record;
    bool has_room = true;
    if (is_well_formed(payload, record_count, base_offset)) {
        while (has_room && read_record(&payload, &record)) {
            if (record.key == NULL || base_offset + record.offset_delta < start_offset)
                continue;
            Digest digest = digest_of((Digest){low, high}, record.key, record.key_size);
            Slot *slot = find(table_in(&slots), digest);
            if ((has_room = slot != NULL)) {
                added += slot->next_offset == 0;
                *slot = (Slot){digest, base_offset + record.offset_delta + 1};
            }
        }
    }
    PyBuffer_Release(&slots);
    PyBuffer_Release(&bytes);
    return has_room ? PyLong_FromLongLong(added) : PyErr_Format(PyExc_ValueError, "the table is full");
}

static PyObject *keep_latest(PyObject *module, PyObject *arguments)
{
    Py_buffer slots, bytes;
    unsigned long long low, high;
    long long record_count, base_offset, end_offset, kept_count = 0, timestamp_delta_max = INT64_MIN;
    int keeps_tombstones, keeps_keyless;
    if (!PyArg_ParseTuple(arguments, "w*(KK)y*LLLpp", &slots, &low, &high, &bytes, &record_count, &base_offset,
                          &end_offset, &keeps_tombstones, &keeps_keyless))
        return NULL;
    Reader payload = reader_of(&bytes);
    Record record;
    bool has_tombstones = false;
    PyObject *result = NULL;
    char *kept = NULL;
    Py_ssize_t size = 0;
    if (!is_well_formed(payload, record_count, base_offset)) {
        result = Py_BuildValue("");
    } else if ((kept = PyMem_Malloc((size_t)bytes.len + 1)) == NULL) {
        PyErr_NoMemory();
    } else {
        while (read_record(&payload, &record)) {
            int64_t offset = base_offset + record.offset_delta;
            if (offset < end_offset && !(record.key == NULL && keeps_keyless)) {
                if (record.key == NULL || !(record.has_value || keeps_tombstones))
                    continue;
                Slot *slot = find(table_in(&slots), digest_of((Digest){low, high}, record.key, record.key_size));
                if (slot != NULL && slot->next_offset > offset + 1)
                    continue;
            }
            memcpy(kept + size, record.bytes.at, (size_t)(record.bytes.end - record.bytes.at));
            size += record.bytes.end - record.bytes.at;
            kept_count++;
            has_tombstones |= record.key != NULL && !record.has_value;
            if (record.timestamp_delta > timestamp_delta_max)
                timestamp_delta_max = record.timestamp_delta;
        }
        result = Py_BuildValue("y#LOL", kept, size, kept_count, has_tombstones ? Py_True : Py_False,
                               kept_count ? timestamp_delta_max : 0);
    }
    PyMem_Free(kept);
    PyBuffer_Release(&slots);
    PyBuffer_Release(&bytes);
    return result;
}

static PyObject *move_keys(PyObject *module, PyObject *arguments)
{
    Py_buffer source, target;
    if (!PyArg_ParseTuple(arguments, "w*w*", &source, &target))
        return NULL;
    Table old = table_in(&source);
    bool has_room = true;
    for (size_t at = 0; has_room && at < old.count; at++) {
        if (old.slots[at].next_offset != 0) {
            Slot *slot = find(table_in(&target), old.slots[at].digest);
            if ((has_room = slot != NULL))
                *slot = old.slots[at];
        }
    }
    PyBuffer_Release(&source);
    PyBuffer_Release(&target);
    return has_room ? Py_BuildValue("") : PyErr_Format(PyExc_ValueError, "the table is full");
}

static PyMethodDef functions[] = {
    {"put_keys", put_keys, METH_VARARGS, "Record the offsets of the keys in a payload; return the number of new keys."},
    {"keep_latest", keep_latest, METH_VARARGS, "The records of a payload that stay; None if it is malformed."},
    {"move_keys", move_keys, METH_VARARGS, "Put all keys of a table into a larger one."},
    {NULL, NULL, 0, NULL},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_compaction", .m_methods = functions};

PyMODINIT_FUNC PyInit__compaction(void)
{
    return PyModuleDef_Init(&definition);
}
