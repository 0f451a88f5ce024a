package typed

import (
	"encoding/json"
	"fmt"

	quorate "quorate/client"
)

// A Rejection means that a typed plugin refused a call. The state is unchanged. The generated error type of
// each code wraps a Rejection, which is returned directly if the code is unknown or its data does not fit.
type Rejection struct {
	Code    string          `json:"code"`
	Message string          `json:"message"`
	RawData json.RawMessage `json:"data"` // null if there is no data

	untyped error
}

func (r *Rejection) Error() string {
	return fmt.Sprintf("quorate: rejected with %.64q: %.500q", r.Code, r.Message)
}

// Unwrap returns the [*quorate.RejectionError], which has the log position.
func (r *Rejection) Unwrap() error { return r.untyped }

// Rejected is a [Rejection] with decoded data. The error type of each code embeds it.
type Rejected[D any] struct {
	Rejection
	Data D
}

// Unwrap returns the [*Rejection].
func (r *Rejected[D]) Unwrap() error { return &r.Rejection }

func (r *Rejected[D]) set(rejection *Rejection) (err error) {
	r.Rejection = *rejection
	r.Data, err = unmarshal[D](rejection.RawData, "the data of "+rejection.Code)
	return err
}

// An InvalidArgumentsError means that the argument at the path Data.Field is missing, invalid or unknown.
type InvalidArgumentsError struct {
	Rejected[struct {
		Field string `json:"field"`
	}]
}

// An UnknownMethodError means that the group's plugin does not have the method.
type UnknownMethodError struct{ Rejected[None] }

// A ForbiddenError means that the method's access list excludes the caller.
type ForbiddenError struct{ Rejected[None] }

// DefineRejection makes calls report a rejection code as a *T. T embeds [Rejected].
func DefineRejection[T any, P interface {
	*T
	error
	set(*Rejection) error
}](g *Group, code string) {
	g.rejections[code] = func(rejection *Rejection) error {
		if specific := P(new(T)); specific.set(rejection) == nil {
			return specific
		}
		return rejection
	}
}

// convertError changes only the rejections of typed plugins.
func (g *Group) convertError(err error) error {
	untyped, ok := err.(*quorate.RejectionError)
	rejection := &Rejection{RawData: json.RawMessage("null"), untyped: err}
	if !ok || json.Unmarshal(untyped.Payload, rejection) != nil || rejection.Code == "" {
		return err
	}
	if convert, known := g.rejections[rejection.Code]; known {
		return convert(rejection)
	}
	return rejection
}

// A DecodeError means that a result or event does not fit its generated type. A command that fails with it
// was applied.
type DecodeError struct {
	Message string // names the value and the field
	Payload []byte
}

func (e *DecodeError) Error() string {
	return "quorate: " + e.Message + " (remedy: regenerate the client from the plugin that the group runs)"
}
