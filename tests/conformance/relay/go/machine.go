// Sends messages and records their answers. ../../relay.toml describes the protocol.
package main

import (
	"bytes"
	"fmt"

	"quorate"
	"quorate/answers"
	"quorate/outbox"
	"quorate/store"
)

var outcomes = map[answers.Outcome]string{
	answers.Unknown:   "unknown",
	answers.Reply:     "reply",
	answers.LongReply: "long-reply",
	answers.Rejection: "rejection",
	answers.Trapped:   "trapped",
	answers.Refused:   "refused",
}

var digits = map[bool]int{false: 0, true: 1}

func failIfAsked(word []byte) error {
	switch string(word) {
	case "trap":
		panic("as asked")
	case "reject":
		return quorate.Reject("as asked")
	}
	return nil
}

type machine struct{}

func (machine) Apply(_ *quorate.Context, _ store.Store, command []byte) ([]byte, error) {
	var words [5][]byte
	if copy(words[:], bytes.Fields(command)) < 3 {
		return nil, quorate.Reject("too few words")
	}
	message := outbox.Message{Origin: words[0], To: string(words[1]), Command: words[2], Key: words[3], Tag: words[4]}
	outbox.Send(message)
	return nil, failIfAsked(message.Command)
}

func (machine) Query(_ quorate.Host, state store.View, tag []byte) ([]byte, error) {
	record, _ := state.Get(tag)
	return record, nil
}

func answered(context *quorate.Context, answer answers.Answer) error {
	outcome := answer.Outcome
	store.Store{}.Put(answer.Tag, fmt.Appendf(nil, "%s %s applied=%d not-applied=%d:%s",
		answer.Origin, outcomes[outcome], digits[outcome.IsApplied()], digits[outcome.IsNotApplied()], answer.Payload))
	context.Emit("answered", fmt.Append(nil, context.Index, context.Ordinal, context.TimeMs))
	return failIfAsked(answer.Payload)
}

func init() {
	store.Export(machine{})
	answers.Export(answered)
}

func main() {}
