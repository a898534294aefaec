/* The record validation of survey.py in C. That file is the reference, and test_survey.py checks that both agree.
 *
 * This version only reports whether the records are well-formed. The reference produces the error message.
 * The bytes come from clients: every read is checked against the end of the record first.
 */
#include "../_python.h"

#include <stdbool.h>
#include <stdint.h>

/* The bytes that are still to be read. */
typedef struct {
    const uint8_t *at, *end;
} Reader;

typedef struct {
    int64_t timestamp_delta_min, timestamp_delta_max;
    bool all_keyed;
} Survey;

/* Read a zigzag varint of at most `bits` bits. Like all functions below, returns false for malformed input. */
static inline bool read_zigzag(Reader *reader, int bits, int64_t *value)
{
    uint64_t zigzag = 0;
    for (int shift = 0; shift < bits && reader->at < reader->end; shift += 7) {
        uint64_t byte = *reader->at++;
        zigzag |= (byte & 0x7F) << shift;
        if (byte < 0x80) {
            *value = (int64_t)(zigzag >> 1) ^ -(int64_t)(zigzag & 1);
            return shift + 7 <= bits || byte >> (bits - shift) == 0;
        }
    }
    return false;
}

/* Only the timestamp delta has 64 bits. Java's clients cannot read past another number of more than five bytes. */
static inline bool read_varint(Reader *reader, int64_t *value)
{
    return read_zigzag(reader, 32, value);
}

/* Skip a length-prefixed field. A negative length means null. */
static inline bool skip_field(Reader *reader, int64_t *length)
{
    if (!read_varint(reader, length) || *length > reader->end - reader->at)
        return false;
    if (*length > 0)
        reader->at += *length;
    return true;
}

/* Validate the body of a record, which must fill `record` exactly. */
static inline bool walk_record(Reader record, int64_t index, Survey *survey)
{
    int64_t timestamp_delta, offset_delta, key_length, length, headers;
    record.at++; /* attributes */
    if (!read_zigzag(&record, 64, &timestamp_delta))
        return false;
    if (!read_varint(&record, &offset_delta) || offset_delta != index)
        return false;
    if (!skip_field(&record, &key_length) || !skip_field(&record, &length))
        return false;
    if (!read_varint(&record, &headers) || headers < 0)
        return false;
    for (; headers > 0; headers--)
        if (!skip_field(&record, &length) || length < 0 || !skip_field(&record, &length))
            return false;
    if (timestamp_delta < survey->timestamp_delta_min)
        survey->timestamp_delta_min = timestamp_delta;
    if (timestamp_delta > survey->timestamp_delta_max)
        survey->timestamp_delta_max = timestamp_delta;
    survey->all_keyed &= key_length >= 0;
    return record.at == record.end;
}

static bool walk_records(Reader payload, int64_t record_count, Survey *survey)
{
    for (int64_t index = 0; index < record_count; index++) {
        int64_t length;
        if (!skip_field(&payload, &length) || length <= 0)
            return false;
        if (!walk_record((Reader){payload.at - length, payload.at}, index, survey))
            return false;
    }
    return record_count > 0 && payload.at == payload.end;
}

static PyObject *walk(PyObject *module, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 2)
        return PyErr_Format(PyExc_TypeError, "walk() takes a payload and a number of records");
    long long record_count = PyLong_AsLongLong(arguments[1]);
    Py_buffer payload;
    if ((record_count == -1 && PyErr_Occurred()) || PyObject_GetBuffer(arguments[0], &payload, PyBUF_SIMPLE) < 0)
        return NULL;
    Survey survey = {INT64_MAX, INT64_MIN, true};
    const uint8_t *start = payload.buf;
    bool is_valid = payload.len > 0 && walk_records((Reader){start, start + payload.len}, record_count, &survey);
    PyBuffer_Release(&payload);
    if (!is_valid)
        return Py_BuildValue("");
    return Py_BuildValue("LLO", (long long)survey.timestamp_delta_min, (long long)survey.timestamp_delta_max,
                         survey.all_keyed ? Py_True : Py_False);
}

static PyMethodDef functions[] = {
    {"walk", (PyCFunction)(void (*)(void))walk, METH_FASTCALL, "The survey of a payload; None if it is malformed."},
    {NULL, NULL, 0, NULL},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_survey", .m_methods = functions};

PyMODINIT_FUNC PyInit__survey(void)
{
    return PyModuleDef_Init(&definition);
}
