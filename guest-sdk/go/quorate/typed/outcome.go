package typed

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"quorate/answers"
	"quorate/internal/codec"
)

// A Status tells whether a message was applied.
type Status string

const (
	// Applied means that the receiver ran the command, or that an endpoint responded with any HTTP status.
	Applied Status = "applied"
	// Rejected means that the message had no effect.
	Rejected Status = "rejected"
	// Unknown means that the message may or may not have been applied. Never compensate for it.
	Unknown Status = "unknown"
)

// An Outcome is what became of a message with result R.
type Outcome[R any] struct {
	Status Status
	// Rejection is nil unless the status is [Rejected]. Its code is the receiver's, or $TRAPPED, $REFUSED for a full
	// outbox, or $UNTYPED for a rejection in another format.
	Rejection *Rejection

	answer storedAnswer
}

// Result decodes the reply, and ignores unknown fields. It fails unless the status is [Applied], and also if the reply
// exceeded 32 KiB or does not fit R. An error therefore does not mean that the message had no effect.
func (o Outcome[R]) Result() (R, error) {
	var zero, result R
	var err error
	switch response, isHTTP := any(&result).(*HTTPResponse); {
	case o.Status != Applied:
		return zero, fmt.Errorf("the message has no result, because its status is %s", o.Status)
	case o.answer.outcome == answers.LongReply:
		return zero, errors.New("the message was applied, but its result exceeds 32 KiB and is unavailable")
	case isHTTP:
		*response, err = decodeResponse(o.answer.payload)
	default:
		result, err = codec.Unmarshal[R](o.answer.payload)
	}
	if err != nil {
		return zero, fmt.Errorf("the message was applied, but its result does not fit %T: %w", zero, err)
	}
	return result, nil
}

func (a storedAnswer) classify() (Status, *Rejection) {
	switch a.outcome {
	case answers.Reply, answers.LongReply:
		return Applied, nil
	case answers.Rejection:
		return Rejected, decodeRejection(a.payload)
	case answers.Trapped:
		return Rejected, &Rejection{Code: "$TRAPPED", Message: "The receiver trapped."}
	case answers.Refused:
		return Rejected, &Rejection{Code: "$REFUSED", Message: "The receiver's outbox is full."}
	}
	return Unknown, nil
}

// decodeRejection accepts any bytes. It leaves the data unparsed, and returns text that a callback can store.
func decodeRejection(payload []byte) *Rejection {
	members := codec.Members(payload)
	code, hasCode := decodeString(members["code"])
	message, hasMessage := decodeString(members["message"])
	if !hasCode || !hasMessage {
		return &Rejection{Code: "$UNTYPED", Message: replaceInvalid(string(payload))}
	}
	return &Rejection{code, message, members["data"]}
}

func decodeString(encoded []byte) (string, bool) {
	if len(encoded) == 0 || encoded[0] != '"' {
		return "", false
	}
	parsed, _ := codec.Parse(encoded)
	text, ok := parsed.(string)
	return replaceInvalid(text), ok
}

// replaceInvalid replaces each byte of invalid UTF-8 with U+FFFD.
func replaceInvalid(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	return string([]rune(text))
}
