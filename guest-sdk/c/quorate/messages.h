/* Messages to other keys, groups and endpoints. Only a plugin that calls quorate_send imports the host's
 * `outbox` interface. Both it and QUORATE_ANSWERS require a cluster finalized at 0.4.0. */
#ifndef QUORATE_MESSAGES_H
#define QUORATE_MESSAGES_H

#include "quorate.h"

/* A message to a group or endpoint. The command has at most 64 KiB, and the keys and the tag 4,096 bytes each. */
typedef struct {
    quorate_bytes origin;  /* the sending routing key, which this range must own; any key in an unsharded group */
    quorate_bytes to;      /* NAME, TENANT/NAME (which needs that tenant's grant), or endpoint:NAME */
    quorate_bytes key;     /* the receiving routing key; may be empty if the receiver is not sharded */
    quorate_bytes command; /* what the receiver's apply gets */
    quorate_bytes tag;     /* returned with the outcome (see QUORATE_ANSWERS); if empty, no outcome is reported */
} quorate_message;

/* Sends a message if and only if the current call succeeds. A group runs it at most once, and messages from one origin
 * to one key run in order. An endpoint gets it at least once, in any order. Traps outside apply and fired, if the
 * message is invalid, and beyond 256 messages or 1 MiB in one call. */
void quorate_send(quorate_message message);

/* The result of a message at its receiver. */
typedef enum {
    QUORATE_OUTCOME_UNKNOWN,    /* may or may not have been applied */
    QUORATE_OUTCOME_REPLY,      /* applied; the payload is the reply */
    QUORATE_OUTCOME_LONG_REPLY, /* applied, but the reply exceeds 32 KiB and is omitted */
    QUORATE_OUTCOME_REJECTION,  /* not applied; the payload is the first 32 KiB of the rejection */
    QUORATE_OUTCOME_TRAPPED,    /* not applied, because the receiver trapped */
    QUORATE_OUTCOME_REFUSED,    /* not applied, because it sends messages itself and the receiver's outbox is full */
} quorate_outcome;

/* Return whether a message was certainly applied, or certainly not. Both are false for QUORATE_OUTCOME_UNKNOWN. */
bool quorate_is_applied(quorate_outcome outcome);
bool quorate_is_not_applied(quorate_outcome outcome);

/* The outcome of a message, with that message's origin and tag. The bytes are freed when the call ends. */
typedef struct {
    quorate_bytes origin;
    quorate_bytes tag;
    quorate_outcome outcome;
    quorate_bytes payload;
} quorate_message_answer;

/* Handles an answer. It can write, emit events and change timers, but cannot send. Answers can arrive in any order.
 * After a rejection or a trap, the call is repeated with a backoff until it replies or an operator drops the
 * message. */
typedef quorate_answer quorate_answered_function(quorate_position position, quorate_message_answer answer);

/* Exports `answered`, which is called for each message that has a tag. */
#define QUORATE_ANSWERS(answered)                                                                  \
    QUORATE_EXPORT_("quorate:machine/answers@0.1.0#answered")                                      \
    void *quorate_export_answered_(uint64_t index, uint32_t ordinal, uint64_t time_ms,             \
                                   const uint8_t *origin, size_t origin_length,                    \
                                   const uint8_t *tag, size_t tag_length, quorate_outcome outcome, \
                                   const uint8_t *payload, size_t payload_length) {                \
        quorate_answered_function *checked = answered;                                             \
        quorate_message_answer answer = {                                                          \
            {origin, origin_length}, {tag, tag_length}, outcome, {payload, payload_length}};       \
        return quorate_lower_(checked((quorate_position){index, ordinal, time_ms}, answer));       \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/answers@0.1.0#answered")                            \
    void quorate_export_answered_post_(void *result) { quorate_end_(result); }

#endif
