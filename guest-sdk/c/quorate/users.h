/* End users. Including this header does not open a plugin to them: only QUORATE_USERS does. */
#ifndef QUORATE_USERS_H
#define QUORATE_USERS_H

#include "quorate.h"

/* Gets the caller's selected claims as a JSON object, which is valid until the call ends. Returns false, and leaves
 * `claims` unchanged, unless the caller is a user. A plugin that calls it without QUORATE_USERS fails to link. */
bool quorate_claims(quorate_bytes *claims);

/* Opens the plugin to end users. It must then check the caller of every command and query. Write `QUORATE_USERS()` once,
 * outside any function. Requires a cluster finalized at 0.4.0. `used` links `user` and `caller` even without a call. */
#define QUORATE_USERS() \
    __attribute__((import_module("quorate:machine/user@0.1.0"), import_name("claims"))) void \
    quorate_import_claims_(void *result); \
    __attribute__((used)) bool quorate_claims(quorate_bytes *claims) { \
        struct { \
            uint8_t is_some; \
            quorate_bytes json; \
        } found; \
        quorate_import_claims_(&found); \
        if (found.is_some) *claims = found.json; \
        return found.is_some; \
    } \
    __attribute__((used)) bool quorate_link_caller_(quorate_identity *caller) { return quorate_caller(caller); }

#endif
