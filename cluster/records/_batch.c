/* Reads the headers of batches. batch.py is the reference, and test_batch.py checks that both agree.
 *
 * The bytes come from clients: a header is read only if all of it lies in the buffer, and so is a batch.
 */
#include "../_python.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

enum { HEADER_SIZE = 61, LOG_OVERHEAD = 12, CRC_START = 21, CURRENT_MAGIC = 2, DELETE_HORIZON_BIT = 0x40 };

/* The fields of `BatchHeader`: those in the bytes, then those that follow from them. */
enum {
    BASE_OFFSET, BATCH_LENGTH, LEADER_EPOCH, MAGIC, CRC, ATTRIBUTES, LAST_OFFSET_DELTA, BASE_TIMESTAMP, MAX_TIMESTAMP,
    PRODUCER_ID, PRODUCER_EPOCH, BASE_SEQUENCE, RECORD_COUNT,
    BATCH_SIZE, LAST_SEQUENCE, LATEST_TIMESTAMP, FIELD_COUNT,
};
static const int FIELD_SIZES[] = {8, 4, 4, 1, 4, 2, 4, 8, 8, 8, 2, 4, 4};

/* The items of `context`, the tuple of the arguments of `bind_functions`. */
enum { HEADER_CLASS, FIELD_NAMES, CHECKSUM };

static void read_fields(const uint8_t *at, int64_t fields[FIELD_COUNT])
{
    for (int field = 0; field <= RECORD_COUNT; field++) {
        uint64_t bits = field != CRC && *at & 0x80 ? UINT64_MAX : 0;
        for (int left = FIELD_SIZES[field]; left; left--)
            bits = bits << 8 | *at++;
        fields[field] = (int64_t)bits;
    }
    fields[BATCH_SIZE] = fields[BATCH_LENGTH] + LOG_OVERHEAD;
    int64_t sequence = fields[BASE_SEQUENCE];
    fields[LAST_SEQUENCE] = sequence == -1 ? -1 : (sequence + fields[LAST_OFFSET_DELTA]) & INT32_MAX;
    bool has_maximum = fields[MAX_TIMESTAMP] != -1 || fields[ATTRIBUTES] & DELETE_HORIZON_BIT;
    fields[LATEST_TIMESTAMP] = fields[has_maximum ? MAX_TIMESTAMP : BASE_TIMESTAMP];
}

static PyObject *new_header(PyObject *context, const int64_t fields[FIELD_COUNT])
{
    PyObject *names = PyTuple_GetItem(context, FIELD_NAMES);
    PyObject *header = PyType_GenericAlloc((PyTypeObject *)PyTuple_GetItem(context, HEADER_CLASS), 0);
    for (int field = 0; header && field < FIELD_COUNT; field++) {
        PyObject *value = PyLong_FromLongLong(fields[field]);
        if (!value || PyObject_GenericSetAttr(header, PyTuple_GetItem(names, field), value) < 0)
            Py_CLEAR(header);
        Py_XDECREF(value);
    }
    return header;
}

static bool parse_arguments(PyObject *const *arguments, Py_ssize_t count, Py_buffer *buffer, Py_ssize_t *number)
{
    if (count != 2) {
        PyErr_SetString(PyExc_TypeError, "a buffer and a number are needed");
        return false;
    }
    *number = PyLong_AsSsize_t(arguments[1]);
    return !PyErr_Occurred() && PyObject_GetBuffer(arguments[0], buffer, PyBUF_SIMPLE) == 0;
}

static PyObject *unpack_header(PyObject *context, PyObject *const *arguments, Py_ssize_t count)
{
    Py_buffer buffer;
    Py_ssize_t position;
    int64_t fields[FIELD_COUNT];
    if (!parse_arguments(arguments, count, &buffer, &position))
        return NULL;
    bool is_inside = position >= 0 && position <= buffer.len - HEADER_SIZE;
    if (is_inside)
        read_fields((const uint8_t *)buffer.buf + position, fields);
    PyBuffer_Release(&buffer);
    return is_inside ? new_header(context, fields) : PyErr_Format(PyExc_ValueError, "no header at byte %zd", position);
}

#if defined(__x86_64__) && defined(__GNUC__)
#include <cpuid.h>
#define MAY_HAVE_CRC_INSTRUCTION
static bool has_crc_instruction;

/* Up to this size, the call of the checksum function costs more than its faster algorithm saves. */
enum { SHORT_BATCH_SIZE_MAX = 1024 };

__attribute__((target("sse4.2"))) static uint32_t short_checksum(const char *at, const char *end)
{
    uint64_t checksum = UINT32_MAX, word;
    for (; end - at >= 8; at += 8) {
        memcpy(&word, at, 8);
        checksum = __builtin_ia32_crc32di(checksum, word);
    }
    for (; at < end; at++)
        checksum = __builtin_ia32_crc32qi((uint32_t)checksum, (uint8_t)*at);
    return ~(uint32_t)checksum;
}
#endif

/* Also returns false after an exception. The checksum function must not keep its argument. */
static bool is_intact(PyObject *context, char *batch, Py_ssize_t available, const int64_t fields[FIELD_COUNT])
{
    if (fields[MAGIC] != CURRENT_MAGIC || fields[BATCH_SIZE] < HEADER_SIZE || fields[BATCH_SIZE] > available)
        return false;
#ifdef MAY_HAVE_CRC_INSTRUCTION
    if (has_crc_instruction && fields[BATCH_SIZE] <= SHORT_BATCH_SIZE_MAX)
        return short_checksum(batch + CRC_START, batch + fields[BATCH_SIZE]) == fields[CRC];
#endif
    PyObject *covered = PyMemoryView_FromMemory(batch + CRC_START, fields[BATCH_SIZE] - CRC_START, PyBUF_READ);
    PyObject *function = PyTuple_GetItem(context, CHECKSUM);
    PyObject *checksum = covered ? PyObject_CallFunctionObjArgs(function, covered, NULL) : NULL;
    bool matches = checksum && PyLong_AsLongLong(checksum) == fields[CRC];
    Py_XDECREF(checksum);
    Py_XDECREF(covered);
    return matches;
}

static PyObject *intact_batches(PyObject *context, PyObject *const *arguments, Py_ssize_t count)
{
    Py_buffer buffer;
    Py_ssize_t batches_left, position = 0;
    int64_t fields[FIELD_COUNT];
    if (!parse_arguments(arguments, count, &buffer, &batches_left))
        return NULL;
    PyObject *batches = PyList_New(0);
    for (; batches && batches_left > 0 && buffer.len - position >= HEADER_SIZE; batches_left--) {
        char *batch = (char *)buffer.buf + position;
        read_fields((const uint8_t *)batch, fields);
        if (!is_intact(context, batch, buffer.len - position, fields))
            break;
        PyObject *pair = Py_BuildValue("nN", position, new_header(context, fields));
        if (!pair || PyList_Append(batches, pair) < 0)
            Py_CLEAR(batches);
        Py_XDECREF(pair);
        position += fields[BATCH_SIZE];
    }
    PyBuffer_Release(&buffer);
    if (PyErr_Occurred())
        Py_CLEAR(batches);
    return batches ? Py_BuildValue("Nn", batches, position) : NULL;
}

static PyObject *skip_adjacent(PyObject *context, PyObject *const *arguments, Py_ssize_t count)
{
    enum { POSITION, OFFSET, END_OFFSET, EPOCH, NUMBER_COUNT };
    Py_buffer buffer;
    int64_t numbers[NUMBER_COUNT], fields[FIELD_COUNT];
    if (count != 1 + NUMBER_COUNT)
        return PyErr_Format(PyExc_TypeError, "a buffer and %d numbers are needed", NUMBER_COUNT);
    for (int number = 0; number < NUMBER_COUNT; number++)
        if ((numbers[number] = PyLong_AsLongLong(arguments[1 + number])) == -1 && PyErr_Occurred())
            return NULL;
    int64_t position = numbers[POSITION], offset = numbers[OFFSET], end_offset = numbers[END_OFFSET];
    if (position < 0 || offset < 0)
        return PyErr_Format(PyExc_ValueError, "the position and the offset must not be negative");
    if (PyObject_GetBuffer(arguments[0], &buffer, PyBUF_SIMPLE) < 0)
        return NULL;
    while (offset < end_offset && position <= buffer.len - HEADER_SIZE) {
        char *batch = (char *)buffer.buf + position;
        read_fields((const uint8_t *)batch, fields);
        int64_t delta = fields[LAST_OFFSET_DELTA];
        bool is_in_place = fields[BASE_OFFSET] == offset && delta >= 0 && delta < end_offset - offset;
        is_in_place = is_in_place && fields[LEADER_EPOCH] == numbers[EPOCH];
        if (!is_in_place || !is_intact(context, batch, buffer.len - position, fields))
            break;
        position += fields[BATCH_SIZE];
        offset += delta + 1;
    }
    PyBuffer_Release(&buffer);
    return PyErr_Occurred() ? NULL : Py_BuildValue("LL", (long long)position, (long long)offset);
}

static PyMethodDef bound[] = {
    {"unpack_header", (PyCFunction)(void (*)(void))unpack_header, METH_FASTCALL, NULL},
    {"intact_batches", (PyCFunction)(void (*)(void))intact_batches, METH_FASTCALL, NULL},
    {"skip_adjacent", (PyCFunction)(void (*)(void))skip_adjacent, METH_FASTCALL, NULL},
};

static PyObject *bind_functions(PyObject *module, PyObject *context)
{
    PyObject *type, *names, *checksum;
    if (!PyArg_ParseTuple(context, "O!O!O", &PyType_Type, &type, &PyTuple_Type, &names, &checksum))
        return NULL;
    if (PyTuple_Size(names) != FIELD_COUNT)
        return PyErr_Format(PyExc_ValueError, "a header has %d fields", FIELD_COUNT);
    return Py_BuildValue("NNN", PyCFunction_New(&bound[0], context), PyCFunction_New(&bound[1], context),
                         PyCFunction_New(&bound[2], context));
}

static PyMethodDef functions[] = {
    {"bind_functions", bind_functions, METH_VARARGS, "All functions, for a class, its fields and a CRC-32C function."},
    {NULL, NULL, 0, NULL},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_batch", .m_methods = functions};

PyMODINIT_FUNC PyInit__batch(void)
{
#ifdef MAY_HAVE_CRC_INSTRUCTION
    unsigned eax, ebx, ecx, edx;
    has_crc_instruction = __get_cpuid(1, &eax, &ebx, &ecx, &edx) && ecx & bit_SSE4_2;
#endif
    return PyModuleDef_Init(&definition);
}
