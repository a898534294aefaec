/* Reads the varints of stored records. _survey.c has a stricter reader for the records that producers send. */

#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The bytes that are still to be read. */
typedef struct {
    const uint8_t *at, *end;
} Reader;

/* Return false for malformed input. Stored records may have any number of 64 bits. */
static inline bool read_varint(Reader *reader, int64_t *value)
{
    uint64_t zigzag = 0;
    for (int shift = 0; shift < 64 && reader->at < reader->end; shift += 7) {
        uint64_t byte = *reader->at++;
        zigzag |= (byte & 0x7F) << shift;
        if (byte < 0x80) {
            *value = (int64_t)(zigzag >> 1) ^ -(int64_t)(zigzag & 1);
            return shift < 63 || byte <= 1;
        }
    }
    return false;
}
