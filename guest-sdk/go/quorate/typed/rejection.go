package typed

import (
	"cmp"
	"errors"

	"quorate"
	"quorate/internal/codec"
)

const (
	unknownMethod    = "UNKNOWN_METHOD"
	invalidArguments = "INVALID_ARGUMENTS"
	forbidden        = "FORBIDDEN"
)

// A Rejection is an error that the client receives with its code. To add detail to the message, wrap it with
// fmt.Errorf and %w.
type Rejection struct {
	Code    string
	Message string
	// Data is JSON, or empty if the code has no data.
	Data []byte
}

// NewRejection defines a rejection code without data. The description is also the message.
func NewRejection(p *Plugin, code, description string) error {
	p.define(definition{rejections, code, description, func(*codec.Schemas) codec.Object { return nil }, nil, nil})
	return &Rejection{Code: code, Message: description}
}

func (r *Rejection) Error() string { return cmp.Or(r.Message, r.Code) }

// Is makes errors.Is compare rejections by code.
func (r *Rejection) Is(target error) bool {
	other, ok := target.(*Rejection)
	return ok && r != nil && other.Code == r.Code
}

// A DataRejection is a rejection code whose data has type D.
type DataRejection[D any] struct{ code, description string }

// NewDataRejection defines a rejection code with data. The description is also the message.
func NewDataRejection[D any](p *Plugin, code, description string) DataRejection[D] {
	p.define(definition{rejections, code, description, describeAs[D]("data"), nil, nil})
	return DataRejection[D]{code, description}
}

// NewRemoteRejection declares another plugin's rejection code with data. It is not part of this plugin's description.
func NewRemoteRejection[D any](code string) DataRejection[D] { return DataRejection[D]{code: code} }

// With returns a [Rejection] that carries data.
func (r DataRejection[D]) With(data D) error {
	return &Rejection{r.code, r.description, codec.Marshal(data, "the data of", r.code)}
}

// Match returns the data of err, and whether err is a rejection with this code.
func (r DataRejection[D]) Match(err error) (data D, ok bool) {
	var rejection *Rejection
	if !errors.As(err, &rejection) || rejection == nil || rejection.Code != r.code {
		return data, false
	}
	data, err = codec.Unmarshal[D](rejection.Data)
	return data, err == nil
}

// InvalidArgument returns an INVALID_ARGUMENTS rejection for the field with a path such as "seats[2].row".
func InvalidArgument(field, problem string) error {
	if field != "" {
		problem = field + ": " + problem
	}
	return &Rejection{invalidArguments, problem, codec.Append(nil, codec.Object{}.With("field", field))}
}

// encodeError converts a method's error to a raw rejection, or to an error that traps.
func encodeError(err error) error {
	if err == nil {
		return nil
	}
	var rejection *Rejection
	if !errors.As(err, &rejection) {
		// Dropping the chain makes quorate.Reject trap too, because clients could not decode its payload.
		return errors.New(err.Error())
	}
	return quorate.RejectBytes(codec.Append(nil, rejection.encode(err.Error())))
}

func (r *Rejection) encode(message string) codec.Object {
	encoded := codec.Object{}.With("code", r.Code).With("message", message)
	if len(r.Data) > 0 {
		encoded = encoded.With("data", codec.Raw(r.Data))
	}
	return encoded
}
