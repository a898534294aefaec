/* Writing and reading single records in C. Each function has a reference in Python; test_codec.py compares them.
 *
 * The functions decline what is unusual or malformed. The reference then handles it, or produces the error message.
 * The bytes come from brokers: every read is checked against the end of the record first.
 */
#include "../_python.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "_reader.h"

/* Move `item`, which may be NULL, into a new tuple. */
static inline bool put(PyObject *tuple, Py_ssize_t index, PyObject *item)
{
    return item && PyTuple_SetItem(tuple, index, item) == 0;
}

/* Spare the garbage collector a finished tuple of immutable values, which cannot be part of a cycle. */
static inline PyObject *untracked(PyObject *tuple)
{
    if (tuple && Py_SIZE(tuple))
        PyObject_GC_UnTrack(tuple);
    return tuple;
}

/* Preparing a producer's record. A function returns NULL to decline, and adds its bytes to `size`. */

/* As in client/producer/accumulator.py. */
enum { RECORD_OVERHEAD_MAX = 32, HEADER_OVERHEAD_MAX = 10 };

static PyObject *prepare_field(PyObject *given, Py_ssize_t *size)
{
    if (given == Py_None)
        return Py_NewRef(given);
    PyObject *field = PyBytes_CheckExact(given) ? Py_NewRef(given)
        : PyUnicode_CheckExact(given)           ? PyUnicode_AsUTF8String(given)
                                                : NULL;
    if (field)
        *size += Py_SIZE(field);
    return field;
}

static PyObject *prepare_header(PyObject *given, Py_ssize_t *size)
{
    if (!PyTuple_CheckExact(given) || Py_SIZE(given) != 2)
        return NULL;
    PyObject *name = PyTuple_GetItem(given, 0), *value = PyTuple_GetItem(given, 1), *field;
    Py_ssize_t name_size;
    if (!PyUnicode_CheckExact(name) || !PyUnicode_AsUTF8AndSize(name, &name_size)
        || !(field = prepare_field(value, size)))
        return NULL;
    *size += HEADER_OVERHEAD_MAX + name_size;
    PyObject *header = field == value ? Py_NewRef(given) : untracked(PyTuple_Pack(2, name, field));
    Py_DECREF(field);
    return header;
}

static PyObject *prepare_headers(PyObject *given, Py_ssize_t *size)
{
    PyObject *items = PyDict_CheckExact(given)                  ? PyDict_Items(given)
        : PyList_CheckExact(given) || PyTuple_CheckExact(given) ? Py_NewRef(given)
                                                                : NULL;
    if (!items)
        return NULL;
    Py_ssize_t count = PySequence_Size(items);
    PyObject *headers = PyTuple_New(count);
    for (Py_ssize_t index = 0; headers && index < count; index++) {
        /* This checks the index and owns the item, because a finalizer or another thread may change a list. */
        PyObject *item = PySequence_GetItem(items, index);
        if (!item || !put(headers, index, prepare_header(item, size)))
            Py_CLEAR(headers);
        Py_XDECREF(item);
    }
    Py_DECREF(items);
    return untracked(headers);
}

static PyObject *prepare_record(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 4)
        return PyErr_Format(PyExc_TypeError, "prepare_record() takes key, value, timestamp and headers");
    Py_ssize_t size = RECORD_OVERHEAD_MAX;
    PyObject *result = PyTuple_New(2), *record;
    if (result && put(result, 0, record = PyTuple_New(4)) && put(record, 0, prepare_field(arguments[0], &size))
        && put(record, 1, prepare_field(arguments[1], &size)) && put(record, 2, Py_NewRef(arguments[2]))
        && put(record, 3, prepare_headers(arguments[3], &size)) && put(result, 1, PyLong_FromSsize_t(size))) {
        untracked(record);
        return result;
    }
    Py_XDECREF(result);
    PyErr_Clear();
    return Py_NewRef(Py_None);
}

static inline uint32_t little_endian(const uint8_t *data, Py_ssize_t size)
{
    uint32_t word = 0;
    while (size--)
        word = word << 8 | data[size];
    return word;
}

/* The murmur2 hash, as in client/producer/partitioner.py. */
static uint32_t murmur2(const uint8_t *data, Py_ssize_t left)
{
    const uint32_t multiplier = 0x5BD1E995;
    uint32_t hash = 0x9747B28C ^ (uint32_t)left;
    for (; left >= 4; data += 4, left -= 4) {
        uint32_t word = little_endian(data, 4) * multiplier;
        hash = (hash * multiplier) ^ ((word ^ word >> 24) * multiplier);
    }
    if (left)
        hash = (hash ^ little_endian(data, left)) * multiplier;
    hash = (hash ^ hash >> 13) * multiplier;
    return (hash ^ hash >> 15) & 0x7FFFFFFF;
}

static PyObject *hash_key(PyObject *module, PyObject *key)
{
    Py_buffer view;
    if (PyObject_GetBuffer(key, &view, PyBUF_SIMPLE) < 0)
        return NULL;
    uint32_t hash = murmur2(view.buf, view.len);
    PyBuffer_Release(&view);
    return PyLong_FromUnsignedLong(hash);
}

/* Writing. Each record is written twice: first without a buffer, to measure it. */

typedef struct {
    char *buffer;
    Py_ssize_t size;
} Writer;

static inline void write_varint(Writer *writer, int64_t value)
{
    uint64_t zigzag = ((uint64_t)value << 1) ^ (value < 0 ? UINT64_MAX : 0);
    do {
        if (writer->buffer)
            writer->buffer[writer->size] = (char)((zigzag & 0x7F) | (zigzag >= 0x80 ? 0x80 : 0));
        writer->size++;
    } while (zigzag >>= 7);
}

static inline void write_data(Writer *writer, const char *data, Py_ssize_t size)
{
    write_varint(writer, size);
    if (writer->buffer)
        memcpy(writer->buffer + writer->size, data, (size_t)size);
    writer->size += size;
}

/* The bytes of a field, borrowed from its object. The size of null is -1. */
typedef struct {
    const char *data;
    Py_ssize_t size;
} Span;

enum { SPANS_MAX = 2 + 2 * 64 };

typedef struct {
    Py_ssize_t size, count; /* `size` is that of `prepare_record` */
    Span spans[SPANS_MAX]; /* key, value, and the name and value of each header */
} Fields;

/* An initializer would also fill all spans. */
static inline void clear_fields(Fields *fields)
{
    fields->size = RECORD_OVERHEAD_MAX;
    fields->count = 0;
}

static inline bool add_field(Fields *fields, PyObject *given)
{
    Span span = {NULL, -1};
    if (PyBytes_CheckExact(given))
        span = (Span){PyBytes_AsString(given), Py_SIZE(given)};
    else if (PyUnicode_CheckExact(given))
        span.data = PyUnicode_AsUTF8AndSize(given, &span.size);
    if ((!span.data && given != Py_None) || fields->count == SPANS_MAX)
        return false;
    fields->spans[fields->count++] = span;
    fields->size += span.data ? span.size : 0;
    return true;
}

static inline bool add_header(Fields *fields, PyObject *name, PyObject *value)
{
    fields->size += HEADER_OVERHEAD_MAX;
    return PyUnicode_CheckExact(name) && add_field(fields, name) && add_field(fields, value);
}

/* The spans are valid until Python code runs, which may change a dict or a list. */
static bool add_headers(Fields *fields, PyObject *given)
{
    if (PyDict_CheckExact(given)) {
        PyObject *name, *value;
        for (Py_ssize_t position = 0; PyDict_Next(given, &position, &name, &value);)
            if (!add_header(fields, name, value))
                return false;
        return true;
    }
    if (!PyList_CheckExact(given) && !PyTuple_CheckExact(given))
        return given == Py_None;
    for (Py_ssize_t index = 0; index < Py_SIZE(given); index++) {
        PyObject *pair = PyList_CheckExact(given) ? PyList_GetItem(given, index) : PyTuple_GetItem(given, index);
        if (!PyTuple_CheckExact(pair) || Py_SIZE(pair) != 2
            || !add_header(fields, PyTuple_GetItem(pair, 0), PyTuple_GetItem(pair, 1)))
            return false;
    }
    return true;
}

static inline void write_spans(Writer *writer, int64_t timestamp_delta, int64_t offset_delta, const Fields *fields)
{
    write_varint(writer, 0); /* attributes */
    write_varint(writer, timestamp_delta);
    write_varint(writer, offset_delta);
    for (Py_ssize_t index = 0; index < fields->count; index++) {
        if (fields->spans[index].data)
            write_data(writer, fields->spans[index].data, fields->spans[index].size);
        else
            write_varint(writer, -1);
        if (index == 1)
            write_varint(writer, fields->count / 2 - 1);
    }
}

static bool write_record(PyObject *payload, int64_t timestamp_delta, int64_t offset_delta, const Fields *fields)
{
    Writer body = {NULL, 0}, prefix = {NULL, 0};
    write_spans(&body, timestamp_delta, offset_delta, fields);
    write_varint(&prefix, body.size);
    Py_ssize_t start = PyByteArray_Size(payload);
    if (PyByteArray_Resize(payload, start + prefix.size + body.size) < 0)
        return false;
    Writer out = {PyByteArray_AsString(payload), start};
    write_varint(&out, body.size);
    write_spans(&out, timestamp_delta, offset_delta, fields);
    return true;
}

static PyObject *append_record(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 6 || !PyByteArray_CheckExact(arguments[0]))
        return PyErr_Format(PyExc_TypeError, "append_record() takes a bytearray, two deltas, key, value and headers");
    int64_t deltas[2];
    for (int index = 0; index < 2; index++)
        if ((deltas[index] = PyLong_AsLongLong(arguments[1 + index])) == -1 && PyErr_Occurred())
            goto decline;
    Fields fields;
    clear_fields(&fields);
    if (add_field(&fields, arguments[3]) && add_field(&fields, arguments[4]) && add_headers(&fields, arguments[5])
        && write_record(arguments[0], deltas[0], deltas[1], &fields))
        return PyBool_FromLong(true);
decline:
    PyErr_Clear();
    return PyBool_FromLong(false);
}

/* Appending to a producer's open batch, as in client/producer/open_batches.py. NULL or false declines. */

enum { PAYLOAD, NUMBERS, TOTALS, OUTCOME, PARTITION, DELIVERY_TYPE, OPEN_BATCH_FIELDS };

typedef struct {
    int64_t record_count, max_timestamp, added_bytes, base_timestamp, payload_bytes_max;
} Numbers;

typedef struct {
    int64_t allowed_bytes, appended_bytes, appended_records;
} Totals;

enum { DELIVERY_SLOTS = 4 };
static const char *const DELIVERY_SLOT_NAMES[] = {"_outcome", "_partition", "_record_index", "_timestamp"};

typedef struct {
    PyObject *delivery_slots[DELIVERY_SLOTS];
} ModuleState;

/* The result is borrowed. */
static PyObject *choose_batch(PyObject *batches, PyObject *partition, Span key)
{
    Py_ssize_t count = PyList_Size(batches), number = -1;
    if (PyLong_CheckExact(partition))
        number = PyLong_AsSsize_t(partition);
    else if (partition == Py_None && key.data && count)
        number = murmur2((const uint8_t *)key.data, key.size) % count;
    PyObject *batch = number >= 0 && number < count ? PyList_GetItem(batches, number) : Py_None;
    return PyTuple_Check(batch) && Py_SIZE(batch) == OPEN_BATCH_FIELDS ? batch : NULL;
}

/* The memory of an array of exactly this size. It is valid until Python code runs. */
static void *memory_of(PyObject *array, Py_ssize_t size)
{
    Py_buffer view;
    if (PyObject_GetBuffer(array, &view, PyBUF_WRITABLE) < 0)
        return NULL;
    void *memory = view.len == size ? view.buf : NULL;
    PyBuffer_Release(&view);
    return memory;
}

static bool fill_delivery(ModuleState *state, PyObject *delivery, PyObject *batch, int64_t index, PyObject *timestamp)
{
    PyObject *place = PyLong_FromLongLong(index);
    PyObject *values[] = {PyTuple_GetItem(batch, OUTCOME), PyTuple_GetItem(batch, PARTITION), place, timestamp};
    bool is_filled = place != NULL;
    for (int slot = 0; is_filled && slot < DELIVERY_SLOTS; slot++)
        is_filled = PyObject_GenericSetAttr(delivery, state->delivery_slots[slot], values[slot]) == 0;
    Py_XDECREF(place);
    return is_filled;
}

static inline bool is_timestamp(int64_t value)
{
    return value >= -1 && value < INT64_MAX;
}

/* No Python code runs in here, so no other thread changes the batch between the checks and the counters. */
static bool append_fields(ModuleState *state, PyObject *batch, const Fields *fields, PyObject *given_timestamp,
                          Py_ssize_t extra_bytes, PyObject *delivery)
{
    PyObject *payload = PyTuple_GetItem(batch, PAYLOAD);
    Numbers *numbers = memory_of(PyTuple_GetItem(batch, NUMBERS), sizeof(Numbers));
    Totals *totals = numbers ? memory_of(PyTuple_GetItem(batch, TOTALS), sizeof(Totals)) : NULL;
    if (!totals || !PyByteArray_CheckExact(payload) || !PyLong_CheckExact(given_timestamp))
        return false;
    int overflow;
    int64_t timestamp = PyLong_AsLongLongAndOverflow(given_timestamp, &overflow);
    int64_t memory = fields->size + extra_bytes;
    if (overflow || !is_timestamp(timestamp) || !is_timestamp(numbers->base_timestamp)
        || totals->appended_bytes + memory > totals->allowed_bytes
        || PyByteArray_Size(payload) + fields->size >= numbers->payload_bytes_max
        || !fill_delivery(state, delivery, batch, numbers->record_count, given_timestamp)
        || !write_record(payload, timestamp - numbers->base_timestamp, numbers->record_count, fields))
        return false;
    numbers->record_count++;
    if (timestamp > numbers->max_timestamp)
        numbers->max_timestamp = timestamp;
    numbers->added_bytes += memory;
    totals->appended_bytes += memory;
    totals->appended_records++;
    return true;
}

static PyObject *append_to_open(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 4 || !PyList_CheckExact(arguments[0]) || !PyTuple_Check(arguments[2]) || Py_SIZE(arguments[2]) != 4)
        return PyErr_Format(PyExc_TypeError, "append_to_open() takes a list, a partition, a record and extra bytes");
    PyObject *given = arguments[2], *batch = NULL, *delivery = NULL;
    Py_ssize_t extra_bytes = PyLong_AsSsize_t(arguments[3]);
    Fields fields;
    clear_fields(&fields);
    /* An allocation may run finalizers, so the delivery is allocated before the headers are read. */
    bool is_appended = extra_bytes >= 0 && add_field(&fields, PyTuple_GetItem(given, 0))
        && (batch = Py_XNewRef(choose_batch(arguments[0], arguments[1], fields.spans[0])))
        && PyType_Check(PyTuple_GetItem(batch, DELIVERY_TYPE))
        && (delivery = PyType_GenericAlloc((PyTypeObject *)PyTuple_GetItem(batch, DELIVERY_TYPE), 0))
        && add_field(&fields, PyTuple_GetItem(given, 1)) && add_headers(&fields, PyTuple_GetItem(given, 3))
        && append_fields(PyModule_GetState(module), batch, &fields, PyTuple_GetItem(given, 2), extra_bytes, delivery);
    Py_XDECREF(batch);
    if (is_appended)
        return delivery;
    Py_XDECREF(delivery);
    PyErr_Clear();
    return Py_NewRef(Py_None);
}

/* Reading. A function that returns NULL without an exception has found malformed input. */

/* The header at one index of the previous record, with its bytes. Most records repeat its name, and many its value. */
typedef struct {
    PyObject *header;
    const uint8_t *start;
    size_t name_size, size;
} KnownHeader;

enum { KNOWN_HEADERS_MAX = 8 };

/* What the records of a batch share. `template` is a record whose other fields every result copies. */
typedef struct {
    PyObject *template;
    int64_t base_offset, base_timestamp;
    int has_append_time;
    KnownHeader known[KNOWN_HEADERS_MAX]; /* borrowed from the records read so far */
} Batch;

/* The fields of ConsumerRecord that differ between the records of a batch. */
enum { OFFSET = 2, TIMESTAMP = 3, KEY = 5, VALUE = 6, HEADERS = 7, FIELD_COUNT = 9 };

/* Read a length and go past that many bytes. A negative length means null. */
static inline bool read_span(Reader *reader, const char **data, int64_t *size)
{
    if (!read_varint(reader, size) || *size > reader->end - reader->at)
        return false;
    *data = (const char *)reader->at;
    reader->at += *size > 0 ? *size : 0;
    return true;
}

static inline PyObject *read_field(Reader *reader)
{
    const char *data;
    int64_t size;
    if (!read_span(reader, &data, &size))
        return NULL;
    return size < 0 ? Py_NewRef(Py_None) : PyBytes_FromStringAndSize(data, (Py_ssize_t)size);
}

static inline PyObject *read_delta(Reader *reader, int64_t base)
{
    int64_t delta;
    if (!read_varint(reader, &delta) || (delta > 0 ? base > INT64_MAX - delta : base < INT64_MIN - delta))
        return NULL;
    return PyLong_FromLongLong(base + delta);
}

static inline bool starts_with(const Reader *reader, const uint8_t *data, size_t size)
{
    return size && size <= (size_t)(reader->end - reader->at) && memcmp(reader->at, data, size) == 0;
}

static PyObject *read_header(Reader *reader, KnownHeader *known)
{
    if (starts_with(reader, known->start, known->size)) {
        reader->at += known->size;
        return Py_NewRef(known->header);
    }
    bool has_known_name = starts_with(reader, known->start, known->name_size);
    const uint8_t *start = reader->at;
    const char *text;
    int64_t size;
    if (!read_span(reader, &text, &size) || size < 0)
        return NULL;
    size_t name_size = (size_t)(reader->at - start);
    PyObject *name = has_known_name ? Py_NewRef(PyTuple_GetItem(known->header, 0))
                                    : PyUnicode_DecodeUTF8(text, (Py_ssize_t)size, "replace");
    PyObject *value = name ? read_field(reader) : NULL;
    PyObject *header = value ? untracked(PyTuple_Pack(2, name, value)) : NULL;
    Py_XDECREF(name);
    Py_XDECREF(value);
    if (header)
        *known = (KnownHeader){header, start, name_size, (size_t)(reader->at - start)};
    return header;
}

static PyObject *read_headers(Reader *reader, KnownHeader *known)
{
    int64_t count;
    /* A header takes at least two bytes. */
    if (!read_varint(reader, &count) || count < 0 || count > (reader->end - reader->at) / 2)
        return NULL;
    PyObject *headers = PyTuple_New((Py_ssize_t)count);
    for (Py_ssize_t index = 0; headers && index < count; index++)
        if (!put(headers, index, read_header(reader, index < KNOWN_HEADERS_MAX ? &known[index] : &(KnownHeader){0})))
            Py_CLEAR(headers);
    return untracked(headers);
}

static bool read_fields(Reader record, Batch *batch, PyObject *fields)
{
    record.at++; /* attributes */
    if (!put(fields, TIMESTAMP, read_delta(&record, batch->base_timestamp))
        || !put(fields, OFFSET, read_delta(&record, batch->base_offset)) || !put(fields, KEY, read_field(&record))
        || !put(fields, VALUE, read_field(&record)) || !put(fields, HEADERS, read_headers(&record, batch->known)))
        return false;
    if (batch->has_append_time && !put(fields, TIMESTAMP, Py_NewRef(PyTuple_GetItem(batch->template, TIMESTAMP))))
        return false;
    return record.at == record.end;
}

/* Fill `records`. One tuple of fields serves them all, as the constructor of tuples copies it for a subclass. */
static bool read_all(Reader payload, Batch *batch, PyObject *records)
{
    newfunc new_tuple = (newfunc)PyType_GetSlot(&PyTuple_Type, Py_tp_new);
    PyObject *arguments = PyTuple_New(1), *fields = PyTuple_New(FIELD_COUNT);
    bool is_valid = arguments && put(arguments, 0, fields);
    if (!arguments)
        Py_XDECREF(fields);
    for (Py_ssize_t index = 0; is_valid && index < FIELD_COUNT; index++)
        is_valid = put(fields, index, Py_NewRef(PyTuple_GetItem(batch->template, index)));
    for (Py_ssize_t index = 0, count = PyList_Size(records); is_valid && index < count; index++) {
        const char *body;
        int64_t size;
        PyObject *record;
        is_valid = read_span(&payload, &body, &size) && size > 0
            && read_fields((Reader){(const uint8_t *)body, payload.at}, batch, fields)
            && (record = new_tuple(Py_TYPE(batch->template), arguments, NULL))
            && PyList_SetItem(records, index, untracked(record)) == 0;
    }
    Py_XDECREF(arguments);
    return is_valid && payload.at == payload.end;
}

static PyObject *read_payload(PyObject *module, PyObject *arguments)
{
    PyObject *source;
    Py_ssize_t count;
    long long base_offset, base_timestamp;
    Batch batch = {0};
    if (!PyArg_ParseTuple(arguments, "OnO!LLp", &source, &count, &PyTuple_Type, &batch.template, &base_offset,
                          &base_timestamp, &batch.has_append_time))
        return NULL;
    if (PyTuple_CheckExact(batch.template) || PyTuple_Size(batch.template) != FIELD_COUNT)
        return PyErr_Format(PyExc_TypeError, "the template must be a ConsumerRecord");
    batch.base_offset = base_offset;
    batch.base_timestamp = base_timestamp;
    Py_buffer payload;
    if (PyObject_GetBuffer(source, &payload, PyBUF_SIMPLE) < 0)
        return NULL;
    /* A record takes at least seven bytes. */
    PyObject *records = count > 0 && count <= payload.len / 7 ? PyList_New(count) : NULL;
    const uint8_t *start = payload.buf;
    if (records && !read_all((Reader){start, start + payload.len}, &batch, records))
        Py_CLEAR(records);
    PyBuffer_Release(&payload);
    return records || PyErr_Occurred() ? records : Py_NewRef(Py_None);
}

static PyMethodDef functions[] = {
    {"prepare_record", (PyCFunction)(void (*)(void))prepare_record, METH_FASTCALL,
     "A record's immutable fields and an upper bound on its size; None if a field has an unusual type."},
    {"hash_key", hash_key, METH_O, "The murmur2 hash of a key, without its sign bit."},
    {"append_record", (PyCFunction)(void (*)(void))append_record, METH_FASTCALL,
     "Append a record to a payload. Return False, changing nothing, if a field has an unusual type."},
    {"append_to_open", (PyCFunction)(void (*)(void))append_to_open, METH_FASTCALL,
     "Append a record to its open batch and return its delivery; None, changing nothing, if that is not possible."},
    {"read_payload", read_payload, METH_VARARGS, "The records of a payload; None if it is empty or malformed."},
    {NULL, NULL, 0, NULL},
};

static int create_state(PyObject *module)
{
    ModuleState *state = PyModule_GetState(module);
    for (int slot = 0; slot < DELIVERY_SLOTS; slot++)
        if (!(state->delivery_slots[slot] = PyUnicode_InternFromString(DELIVERY_SLOT_NAMES[slot])))
            return -1;
    return 0;
}

static void free_state(void *module)
{
    ModuleState *state = PyModule_GetState(module);
    for (int slot = 0; slot < DELIVERY_SLOTS; slot++)
        Py_CLEAR(state->delivery_slots[slot]);
}

static PyModuleDef_Slot slots[] = {{Py_mod_exec, create_state}, {0, NULL}};

static PyModuleDef definition = {
    PyModuleDef_HEAD_INIT, .m_name = "_codec", .m_size = sizeof(ModuleState), .m_methods = functions,
    .m_slots = slots, .m_free = free_state,
};

PyMODINIT_FUNC PyInit__codec(void)
{
    return PyModuleDef_Init(&definition);
}
