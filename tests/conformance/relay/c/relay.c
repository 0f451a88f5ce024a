/* Sends messages and records their answers. ../../relay.toml describes the protocol. */
#include <stdlib.h>

#include "quorate/messages.h"

static const char *const outcomes[] = {
    [QUORATE_OUTCOME_UNKNOWN] = "unknown",       [QUORATE_OUTCOME_REPLY] = "reply",
    [QUORATE_OUTCOME_LONG_REPLY] = "long-reply", [QUORATE_OUTCOME_REJECTION] = "rejection",
    [QUORATE_OUTCOME_TRAPPED] = "trapped",       [QUORATE_OUTCOME_REFUSED] = "refused",
};

static quorate_answer fail_if_asked(quorate_bytes word) {
    if (quorate_equal(word, quorate_text("trap"))) abort();
    if (quorate_equal(word, quorate_text("reject"))) return quorate_rejectf("as asked");
    return quorate_reply(quorate_text(""));
}

static quorate_answer apply(quorate_position at, quorate_bytes words) {
    (void)at;
    quorate_message message;
    message.origin = quorate_word(&words);
    message.to = quorate_word(&words);
    message.command = quorate_word(&words);
    message.key = quorate_word(&words);
    message.tag = quorate_word(&words);
    if (!message.command.length) return quorate_rejectf("too few words");
    quorate_send(message);
    return fail_if_asked(message.command);
}

static quorate_answer query(quorate_bytes tag) {
    quorate_bytes record = quorate_text("");
    quorate_get(tag, &record);
    return quorate_reply(record);
}

static quorate_answer answered(quorate_position at, quorate_message_answer answer) {
    quorate_bytes summary =
        quorate_format(" %s applied=%d not-applied=%d:", outcomes[answer.outcome],
                       quorate_is_applied(answer.outcome), quorate_is_not_applied(answer.outcome));
    quorate_put(answer.tag, quorate_join(quorate_join(answer.origin, summary), answer.payload));
    quorate_emit("answered", quorate_format("%llu %u %llu", at.index, at.ordinal, at.time_ms));
    return fail_if_asked(answer.payload);
}

QUORATE_STORE_MACHINE(apply, query)
QUORATE_ANSWERS(answered)
