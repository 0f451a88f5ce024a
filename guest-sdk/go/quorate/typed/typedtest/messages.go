package typedtest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"quorate"
	"quorate/answers"
	"quorate/internal/codec"
	"quorate/typed"
)

const (
	endpointPrefix  = "endpoint:"
	maxPayloadBytes = 32 << 10
	// duePrefix starts the keys of the scheduler's index, from which it takes callsPerDispatch at a time.
	duePrefix        = "\xfe\x02"
	callsPerDispatch = 32
)

// A Message is a command or an HTTP request that a plugin has sent.
type Message struct {
	// Origin is the sending routing key.
	Origin string
	// To is NAME, TENANT/NAME or endpoint:NAME.
	To string
	// Key is the receiving routing key.
	Key string
	// Command is the encoded request.
	Command string
	// Tag is the encoded call of the callback, or empty.
	Tag string
}

// Messages returns the messages that have no outcome yet, oldest first.
func (h *Harness) Messages() []*Message { return slices.Clone(h.state.outbox) }

// Args returns the arguments of a message, and whether it is this command.
func Args[A, R any](message *Message, command typed.Remote[A, R]) (args A, ok bool) {
	parsed, _ := codec.Parse([]byte(message.Command))
	request, _ := parsed.(codec.Object)
	_, isNone := any(args).(typed.None)
	ok = request.Get("method") == command.Name() &&
		(isNone || codec.For[A]().Decode(request.Get("args"), &args, true) == nil)
	return args, ok
}

// HTTP returns the request of a message, and whether it is one for an endpoint. A JSON value is in the Body.
func (m *Message) HTTP() (typed.HTTPRequest, bool) {
	line, body, hasBody := strings.Cut(m.Command, "\n")
	request, err := codec.Unmarshal[typed.HTTPRequest]([]byte(line))
	if hasBody {
		request.Body = []byte(body)
	}
	return request, err == nil && strings.HasPrefix(m.To, endpointPrefix)
}

// An Outcome is the answer to a message. Use [Applied], [Rejected] or [Unknown], or the fields for any other case.
type Outcome struct {
	Kind answers.Outcome
	// Payload is the encoded reply or rejection.
	Payload string
}

// Applied returns the outcome with a command's result, or with a [typed.HTTPResponse].
func Applied[R any](result R) Outcome {
	if response, isHTTP := any(result).(typed.HTTPResponse); isHTTP {
		return Outcome{answers.Reply, encodeResponse(response)}
	}
	return Outcome{answers.Reply, string(codec.Marshal(result, "the result of", "a message"))}
}

// Rejected returns the outcome of a receiver that fails with a [*typed.Rejection]. Any other error is a trap.
func Rejected(err error) Outcome {
	var rejection *typed.Rejection
	if !errors.As(err, &rejection) {
		return Outcome{Kind: answers.Trapped}
	}
	encoded := codec.Object{}.With("code", rejection.Code).With("message", err.Error())
	if len(rejection.Data) > 0 {
		encoded = encoded.With("data", codec.Raw(rejection.Data))
	}
	return Outcome{answers.Rejection, string(codec.Append(nil, encoded))}
}

// Unknown returns the outcome of a message that may or may not have been applied.
func Unknown() Outcome { return Outcome{Kind: answers.Unknown} }

// encodeResponse lowercases the names of headers and cuts the body, as a gateway does.
func encodeResponse(response typed.HTTPResponse) string {
	head := typed.HTTPResponse{Status: response.Status, Headers: map[string]string{}, Truncated: response.Truncated}
	for name, value := range response.Headers {
		head.Headers[strings.ToLower(name)] = value
	}
	encode := func() string {
		return string(codec.Marshal(head, "the response of", "an endpoint")) + "\n" + string(response.Body)
	}
	if whole := encode(); len(whole) <= maxPayloadBytes {
		return whole
	}
	head.Truncated = true
	return encode()[:maxPayloadBytes]
}

// Answer gives one of [Harness.Messages] an outcome without delivering it. It then advances the log time until the
// callback has made its first attempt, usually by 20 ms, and returns the errors of [Harness.Advance].
func (h *Harness) Answer(message *Message, outcome Outcome) error {
	if err := h.record(message, outcome); err != nil {
		return err
	}
	return h.Advance(h.timeForDueCalls())
}

// record schedules a message's callback, and removes the message from the outbox.
func (h *Harness) record(message *Message, outcome Outcome) error {
	i := slices.Index(h.state.outbox, message)
	if i < 0 {
		return errors.New("the message is not pending in this harness")
	}
	if outcome.Kind == answers.Reply && len(outcome.Payload) > maxPayloadBytes {
		outcome = Outcome{Kind: answers.LongReply}
	}
	if message.Tag != "" {
		payload := []byte(outcome.Payload[:min(len(outcome.Payload), maxPayloadBytes)])
		answer := answers.Answer{Origin: []byte(message.Origin), Tag: []byte(message.Tag), Outcome: outcome.Kind, Payload: payload}
		_, err := h.run(internalCall, func() ([]byte, error) { return nil, h.plugin.Answered(h.entry(), answer) })
		if err != nil {
			return err
		}
	}
	h.state.outbox = slices.Delete(h.state.outbox, i, i+1)
	return nil
}

// timeForDueCalls returns how long the scheduler takes to run the calls that are due now.
func (h *Harness) timeForDueCalls() time.Duration {
	from, to := h.newHost(queryCall).bounds([]byte(duePrefix), append([]byte(duePrefix), quorate.Ordered(h.timeMs+1)...))
	if from == to {
		return 0
	}
	dispatches := (to - from + callsPerDispatch - 1) / callsPerDispatch
	return time.Duration(dispatches+1) * minTimerDelayMs * time.Millisecond
}
