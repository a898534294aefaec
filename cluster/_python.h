/* Python's C API. Every C module includes this file first. */

#pragma once

#include <pyconfig.h>
#ifndef Py_GIL_DISABLED /* Free-threaded Python has no limited API. */
#define Py_LIMITED_API 0x030B0000
#endif
#define PY_SSIZE_T_CLEAN
#include <Python.h>
