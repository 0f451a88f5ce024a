/* Implements messages.h. */
#include "messages.h"

__attribute__((import_module("quorate:machine/outbox@0.1.0"), import_name("send"))) void
quorate_import_send_(const uint8_t *origin, size_t origin_length, const uint8_t *to, size_t to_length,
                     const uint8_t *key, size_t key_length, const uint8_t *command, size_t command_length,
                     const uint8_t *tag, size_t tag_length);

void quorate_send(quorate_message message) {
    quorate_import_send_(message.origin.data, message.origin.length, message.to.data, message.to.length,
                         message.key.data, message.key.length, message.command.data, message.command.length,
                         message.tag.data, message.tag.length);
}

bool quorate_is_applied(quorate_outcome outcome) {
    return outcome == QUORATE_OUTCOME_REPLY || outcome == QUORATE_OUTCOME_LONG_REPLY;
}

bool quorate_is_not_applied(quorate_outcome outcome) {
    return outcome != QUORATE_OUTCOME_UNKNOWN && !quorate_is_applied(outcome);
}
