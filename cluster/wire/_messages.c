/* Decodes and encodes ordinary messages by following a layout from layouts.py.
 *
 * The generated codecs of decoder.py and encoder.py are the reference, and test_layouts.py checks that both agree. This
 * version declines, by returning None, whatever is not ordinary: malformed bytes, a value that does not fit, tagged
 * fields, too many array elements. The reference then gives the result or the error message.
 * The bytes come from clients: only `take` advances in them, and only `put` writes.
 */
#include "../_python.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* The enums of layouts.py. */
enum Kind { SIGNED, UNSIGNED, BOOLEAN, FLOAT, UUID, STRING, BYTES, RECORDS, ARRAY, STRUCT };
enum Presence { ALWAYS, NEVER, TAGGED };

#define UUID_SIZE 16
#define RECORDS_COPIED_SIZE_MAX 1024 /* As in primitives.py. */

/* A `Layout` of layouts.py, which keeps the objects alive. */
typedef struct Layout {
    int kind, size, is_nullable, presence;
    PyObject *name, *default_value, *type;
    Py_ssize_t child_count;
    struct Layout *children;
} Layout;

/* Functions that return false or NULL decline. They may leave an exception, which this function clears. */
static PyObject *decline(void)
{
    if (PyErr_Occurred() && !PyErr_ExceptionMatches(PyExc_Exception))
        return NULL;
    PyErr_Clear();
    return Py_NewRef(Py_None);
}

/* --- Decoding */

typedef struct {
    PyObject *source;
    const uint8_t *start, *at, *end;
    Py_ssize_t elements_left;
} Input;

static const uint8_t *take(Input *in, int64_t size)
{
    if (size < 0 || size > in->end - in->at)
        return NULL;
    in->at += size;
    return in->at - size;
}

static bool read_integer(Input *in, int size, bool is_signed, int64_t *value)
{
    const uint8_t *bytes = take(in, size);
    if (!bytes)
        return false;
    uint64_t bits = is_signed && bytes[0] & 0x80 ? UINT64_MAX : 0;
    for (int at = 0; at < size; at++)
        bits = bits << 8 | bytes[at];
    *value = (int64_t)bits;
    return true;
}

/* A length of -1 means null. */
static bool read_length(Input *in, const Layout *layout, int64_t *length)
{
    if (layout->size)
        return read_integer(in, layout->size, true, length);
    *length = -1;
    const uint8_t *byte;
    for (int shift = 0; shift <= 28 && (byte = take(in, 1)); shift += 7) {
        *length += (int64_t)(*byte & 0x7F) << shift;
        if (*byte < 0x80)
            return true;
    }
    return false;
}

static PyObject *read_value(Input *in, const Layout *layout);

static bool read_fields(Input *in, const Layout *layout, PyObject *target)
{
    for (Py_ssize_t at = 0; at < layout->child_count; at++) {
        const Layout *field = &layout->children[at];
        PyObject *value = field->presence == ALWAYS            ? read_value(in, field)
                          : PyType_Check(field->default_value) ? PyObject_CallNoArgs(field->default_value)
                                                               : Py_NewRef(field->default_value);
        bool is_set = value && PyObject_GenericSetAttr(target, field->name, value) == 0;
        Py_XDECREF(value);
        if (!is_set)
            return false;
    }
    int64_t tag_count;
    return read_integer(in, layout->size, false, &tag_count) && tag_count == 0;
}

static PyObject *read_struct(Input *in, const Layout *layout)
{
    int64_t marker = 1;
    if (layout->is_nullable && !read_integer(in, 1, true, &marker))
        return NULL;
    if (marker < 0)
        return Py_NewRef(Py_None);
    PyObject *result = PyType_GenericAlloc((PyTypeObject *)layout->type, 0);
    if (result && !read_fields(in, layout, result))
        Py_CLEAR(result);
    return result;
}

static PyObject *read_array(Input *in, const Layout *element, int64_t count)
{
    if (count < 0 || count > in->end - in->at || count >= in->elements_left)
        return NULL;
    in->elements_left -= count;
    PyObject *result = PyList_New(count);
    for (Py_ssize_t at = 0; result && at < count; at++) {
        PyObject *item = read_value(in, element);
        if (!item || PyList_SetItem(result, at, item) < 0)
            Py_CLEAR(result);
    }
    return result;
}

static PyObject *read_bytes(Input *in, int kind, int64_t size)
{
    const uint8_t *bytes = take(in, size);
    if (!bytes)
        return NULL;
    if (kind == STRING)
        return PyUnicode_DecodeUTF8((const char *)bytes, size, NULL);
    if (kind != RECORDS)
        return PyBytes_FromStringAndSize((const char *)bytes, size);
    PyObject *whole = PyMemoryView_Check(in->source) ? Py_NewRef(in->source) : PyMemoryView_FromObject(in->source);
    PyObject *view = whole ? PySequence_GetSlice(whole, bytes - in->start, in->at - in->start) : NULL;
    Py_XDECREF(whole);
    return view;
}

static PyObject *read_value(Input *in, const Layout *layout)
{
    int64_t number;
    double real;
    switch (layout->kind) {
    case SIGNED:
    case UNSIGNED:
        return read_integer(in, layout->size, layout->kind == SIGNED, &number) ? PyLong_FromLongLong(number) : NULL;
    case BOOLEAN:
        return read_integer(in, 1, false, &number) ? PyBool_FromLong(number) : NULL;
    case FLOAT:
        if (!read_integer(in, sizeof real, false, &number))
            return NULL;
        memcpy(&real, &number, sizeof real);
        return PyFloat_FromDouble(real);
    case UUID:
        return read_bytes(in, UUID, UUID_SIZE);
    case STRUCT:
        return read_struct(in, layout);
    default:
        if (!read_length(in, layout, &number))
            return NULL;
        if (number == -1 && layout->is_nullable)
            return Py_NewRef(Py_None);
        return layout->kind == ARRAY ? read_array(in, layout->children, number) : read_bytes(in, layout->kind, number);
    }
}

static PyObject *decode(PyObject *capsule, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 3)
        return PyErr_Format(PyExc_TypeError, "decode() takes a buffer, a position and a number of elements");
    Py_ssize_t position = PyLong_AsSsize_t(arguments[1]), elements = PyLong_AsSsize_t(arguments[2]);
    Py_buffer buffer;
    if (PyErr_Occurred() || PyObject_GetBuffer(arguments[0], &buffer, PyBUF_SIMPLE) < 0)
        return decline();
    const uint8_t *start = buffer.buf;
    Input in = {arguments[0], start, start, start + buffer.len, elements};
    PyObject *message = take(&in, position) ? read_value(&in, PyCapsule_GetPointer(capsule, NULL)) : NULL;
    Py_ssize_t end = in.at - start;
    PyBuffer_Release(&buffer);
    return message ? Py_BuildValue("Nn", message, end) : decline();
}

/* --- Encoding */

typedef struct {
    /* The finished buffers, and the `size` bytes that follow them. */
    PyObject *buffers;
    char *bytes;
    Py_ssize_t size, capacity;
    Py_ssize_t total_size, elements_left;
} Output;

static bool put(Output *out, const void *bytes, Py_ssize_t size)
{
    if (size > out->capacity - out->size) {
        if (size > PY_SSIZE_T_MAX / 4 - out->size)
            return false;
        Py_ssize_t capacity = 2 * (out->size + size) + 256;
        char *larger = PyMem_Realloc(out->bytes, capacity);
        if (!larger)
            return false;
        out->bytes = larger;
        out->capacity = capacity;
    }
    if (size)
        memcpy(out->bytes + out->size, bytes, size);
    out->size += size;
    out->total_size += size;
    return true;
}

static bool finish_buffer(Output *out)
{
    PyObject *buffer = PyBytes_FromStringAndSize(out->bytes, out->size);
    bool is_added = buffer && PyList_Append(out->buffers, buffer) == 0;
    Py_XDECREF(buffer);
    out->size = 0;
    return is_added;
}

static bool write_integer(Output *out, int size, bool is_signed, int64_t value)
{
    uint8_t bytes[8];
    if (size < 8) {
        int64_t limit = (int64_t)1 << (8 * size - is_signed);
        if (value >= limit || value < (is_signed ? -limit : 0))
            return false;
    }
    for (int at = 0; at < size; at++)
        bytes[at] = (uint8_t)((uint64_t)value >> 8 * (size - 1 - at));
    return put(out, bytes, size);
}

static bool write_length(Output *out, const Layout *layout, int64_t length)
{
    if (layout->size)
        return write_integer(out, layout->size, true, length);
    for (length++; length > 0x7F; length >>= 7)
        if (!write_integer(out, 1, false, (length & 0x7F) | 0x80))
            return false;
    return write_integer(out, 1, false, length);
}

static bool is_buffer(PyObject *value)
{
    return PyBytes_Check(value) || PyMemoryView_Check(value) || PyByteArray_Check(value);
}

static bool copy_buffer(Output *out, PyObject *value)
{
    Py_buffer buffer;
    if (PyObject_GetBuffer(value, &buffer, PyBUF_SIMPLE) < 0)
        return false;
    bool is_written = put(out, buffer.buf, buffer.len);
    PyBuffer_Release(&buffer);
    return is_written;
}

/* Large records become buffers of their own, without being copied or read. */
static bool write_records(Output *out, const Layout *layout, PyObject *pieces)
{
    Py_ssize_t count = PyTuple_Size(pieces), size = 0;
    for (Py_ssize_t at = 0; at < count; at++) {
        Py_ssize_t length = PyObject_Size(PyTuple_GetItem(pieces, at));
        if (length < 0 || length > INT32_MAX - size)
            return false;
        size += length;
    }
    bool is_large = size > RECORDS_COPIED_SIZE_MAX;
    if (!write_length(out, layout, size) || (is_large && !finish_buffer(out)))
        return false;
    for (Py_ssize_t at = 0; at < count; at++) {
        PyObject *piece = PyTuple_GetItem(pieces, at);
        if (is_large ? PyList_Append(out->buffers, piece) < 0 : !copy_buffer(out, piece))
            return false;
    }
    out->total_size += is_large ? size : 0;
    return true;
}

static bool write_value(Output *out, const Layout *layout, PyObject *value);

static bool write_array(Output *out, const Layout *layout, PyObject *items)
{
    Py_ssize_t count = PyTuple_Size(items);
    if (count >= out->elements_left || !write_length(out, layout, count))
        return false;
    out->elements_left -= count;
    for (Py_ssize_t at = 0; at < count; at++)
        if (!write_value(out, layout->children, PyTuple_GetItem(items, at)))
            return false;
    return true;
}

static bool write_sequence(Output *out, const Layout *layout, PyObject *value)
{
    bool is_records = layout->kind == RECORDS;
    PyObject *items = PyList_Check(value) || PyTuple_Check(value) ? PySequence_Tuple(value)
                      : is_records && is_buffer(value)            ? PyTuple_Pack(1, value)
                                                                  : NULL;
    bool is_written = items && (is_records ? write_records : write_array)(out, layout, items);
    Py_XDECREF(items);
    return is_written;
}

static bool write_struct(Output *out, const Layout *layout, PyObject *source)
{
    if (layout->is_nullable && !write_integer(out, 1, true, 1))
        return false;
    for (Py_ssize_t at = 0; at < layout->child_count; at++) {
        const Layout *field = &layout->children[at];
        if (field->presence == NEVER)
            continue;
        PyObject *value = PyObject_GetAttr(source, field->name);
        if (!value)
            return false;
        bool is_done = field->presence == ALWAYS ? write_value(out, field, value)
                                                 : PyObject_RichCompareBool(value, field->default_value, Py_EQ) == 1;
        Py_DECREF(value);
        if (!is_done)
            return false;
    }
    return write_integer(out, layout->size, false, 0);
}

static bool write_value(Output *out, const Layout *layout, PyObject *value)
{
    int64_t number;
    double real;
    Py_ssize_t size;
    const char *text;
    if (value == Py_None)
        return layout->is_nullable
               && (layout->kind == STRUCT ? write_integer(out, 1, true, -1) : write_length(out, layout, -1));
    switch (layout->kind) {
    case SIGNED:
    case UNSIGNED:
        number = PyLong_AsLongLong(value);
        return !(number == -1 && PyErr_Occurred()) && write_integer(out, layout->size, layout->kind == SIGNED, number);
    case BOOLEAN:
        return PyBool_Check(value) && write_integer(out, 1, false, value == Py_True);
    case FLOAT:
        if (!PyFloat_Check(value))
            return false;
        real = PyFloat_AsDouble(value);
        memcpy(&number, &real, sizeof real);
        return write_integer(out, sizeof real, true, number);
    case UUID:
        return PyBytes_Check(value) && PyBytes_Size(value) == UUID_SIZE && copy_buffer(out, value);
    case STRING:
        text = PyUnicode_AsUTF8AndSize(value, &size);
        return text && write_length(out, layout, size) && put(out, text, size);
    case BYTES:
        size = is_buffer(value) ? PyObject_Size(value) : -1;
        return size >= 0 && write_length(out, layout, size) && copy_buffer(out, value);
    case STRUCT:
        return write_struct(out, layout, value);
    default:
        return write_sequence(out, layout, value);
    }
}

static PyObject *encode(PyObject *capsule, PyObject *const *arguments, Py_ssize_t count)
{
    if (count != 2)
        return PyErr_Format(PyExc_TypeError, "encode() takes a message and a number of elements");
    Output out = {.elements_left = PyLong_AsSsize_t(arguments[1])};
    if (PyErr_Occurred() || !(out.buffers = PyList_New(0)))
        return NULL;
    bool is_written = write_value(&out, PyCapsule_GetPointer(capsule, NULL), arguments[0]);
    if (is_written && (out.size || !PyList_Size(out.buffers)))
        is_written = finish_buffer(&out);
    PyMem_Free(out.bytes);
    if (is_written)
        return Py_BuildValue("Nn", out.buffers, out.total_size);
    Py_DECREF(out.buffers);
    return decline();
}

/* --- Layouts. They come from our own schemas, and are trusted. */

static bool load_layout(Layout *layout, PyObject *source)
{
    PyObject *children;
    if (!PyArg_ParseTuple(source, "iipO!OUiO", &layout->kind, &layout->size, &layout->is_nullable, &PyTuple_Type,
                          &children, &layout->type, &layout->name, &layout->presence, &layout->default_value))
        return false;
    if (!(layout->children = PyMem_Calloc(PyTuple_Size(children), sizeof(Layout))))
        return PyErr_NoMemory();
    layout->child_count = PyTuple_Size(children);
    for (Py_ssize_t at = 0; at < layout->child_count; at++)
        if (!load_layout(&layout->children[at], PyTuple_GetItem(children, at)))
            return false;
    return true;
}

static void free_layouts(Layout *layouts, Py_ssize_t count)
{
    for (Py_ssize_t at = 0; at < count; at++)
        free_layouts(layouts[at].children, layouts[at].child_count);
    PyMem_Free(layouts);
}

static void free_capsule(PyObject *capsule)
{
    free_layouts(PyCapsule_GetPointer(capsule, NULL), 1);
    Py_DECREF((PyObject *)PyCapsule_GetContext(capsule));
}

static PyMethodDef decoder = {"decode", (PyCFunction)(void (*)(void))decode, METH_FASTCALL, NULL};
static PyMethodDef encoder = {"encode", (PyCFunction)(void (*)(void))encode, METH_FASTCALL, NULL};

static PyObject *codec_of(PyObject *module, PyObject *source)
{
    Layout *layout = PyMem_Calloc(1, sizeof(Layout));
    if (!layout)
        return PyErr_NoMemory();
    PyObject *capsule = load_layout(layout, source) ? PyCapsule_New(layout, NULL, free_capsule) : NULL;
    if (!capsule) {
        free_layouts(layout, 1);
        return NULL;
    }
    PyCapsule_SetContext(capsule, Py_NewRef(source));
    PyObject *result = Py_BuildValue("NN", PyCFunction_New(&decoder, capsule), PyCFunction_New(&encoder, capsule));
    Py_DECREF(capsule);
    return result;
}

static PyMethodDef functions[] = {
    {"codec_of", codec_of, METH_O, "The functions that decode and encode messages of a layout."},
    {NULL, NULL, 0, NULL},
};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_messages", .m_methods = functions};

PyMODINIT_FUNC PyInit__messages(void)
{
    return PyModuleDef_Init(&definition);
}
