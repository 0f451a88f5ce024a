// RocksDB's checksums, by the processor's instruction where there is one.
//
// RocksDB itself uses that on x86 only if all of it is compiled for such processors, and then crashes on others.

#include "util/crc32c.h"

#if defined(__x86_64__)

#include <nmmintrin.h>

#include <cstring>

#define Extend ExtendByTables
#include "util/crc32c.cc"
#undef Extend

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2"))) static uint32_t ExtendByInstruction(uint32_t crc, const char* data, size_t size) {
  uint64_t state = static_cast<uint32_t>(~crc);
  for (; size >= sizeof(uint64_t); data += sizeof(uint64_t), size -= sizeof(uint64_t)) {
    uint64_t word;
    std::memcpy(&word, data, sizeof(word));
    state = _mm_crc32_u64(state, word);
  }
  for (; size > 0; ++data, --size) {
    state = _mm_crc32_u8(static_cast<uint32_t>(state), static_cast<uint8_t>(*data));
  }
  return ~static_cast<uint32_t>(state);
}

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return __builtin_cpu_supports("sse4.2") ? ExtendByInstruction(crc, data, size) : ExtendByTables(crc, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c

#else
#include "util/crc32c.cc"
#endif
