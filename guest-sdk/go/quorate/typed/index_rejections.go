package typed

import (
	"slices"

	"quorate/internal/codec"
)

const indexViolated = "INDEX_VIOLATED"

// The rejections of indexes, for errors.Is. The data of an actual rejection names the table and the index.
var (
	ErrDuplicate error = &Rejection{Code: "DUPLICATE",
		Message: "Another row has the same values in a unique index."}
	ErrIndexKeyTooLong error = &Rejection{Code: "INDEX_KEY_TOO_LONG",
		Message: "The row's index entry would exceed 4 KiB."}
	ErrIndexBuilding error = &Rejection{Code: "INDEX_BUILDING",
		Message: "The index is being built. Try again later."}
	ErrIndexViolated error = &Rejection{Code: indexViolated,
		Message: "An existing row is a duplicate, or its index entry is too long. Change or delete that row."}
)

func indexRejections() []*Rejection {
	return []*Rejection{
		ErrDuplicate.(*Rejection), ErrIndexKeyTooLong.(*Rejection),
		ErrIndexBuilding.(*Rejection), ErrIndexViolated.(*Rejection),
	}
}

func isIndexRejection(code string) bool {
	return slices.ContainsFunc(indexRejections(), func(r *Rejection) bool { return r.Code == code })
}

// reject takes one of the errors above, and the key of a violating row as JSON, or "".
func (x *index) reject(kind error, key string) error {
	subject := x.String()
	if key != "" {
		subject += ", row " + key
	}
	data := codec.Object{}.With("table", x.table.name).With("index", x.name).WithText("key", key)
	return &Rejection{kind.(*Rejection).Code, subject + ": " + kind.Error(), codec.Append(nil, data)}
}

// describeIndexRejections appends the rejections of indexes to the plugin's own.
func describeIndexRejections(entries codec.Object) codec.Object {
	for _, rejection := range indexRejections() {
		required := []any{"table", "index"}
		if rejection.Code == indexViolated {
			required = append(required, "key")
		}
		var properties codec.Object
		for _, name := range required {
			properties = properties.With(name.(string), codec.Object{}.With("type", "string"))
		}
		data := codec.Object{}.With("type", "object").With("properties", properties).With("required", required)
		entries = entries.With(rejection.Code, codec.Object{}.With("description", rejection.Message).With("data", data))
	}
	return entries
}

// abortOn ends the method with a rejection, for the operations that return no error.
func (v *indexView) abortOn(rejection error) {
	if rejection != nil {
		v.aborted = rejection
		panic(rejection)
	}
}

// catchAbort must be deferred. It leaves other panics alone, because recovering and repeating one changes its trace.
func (v *indexView) catchAbort(err *error) {
	if v.aborted == nil {
		return
	}
	if cause := recover(); cause == v.aborted {
		*err = v.aborted
	} else if cause != nil {
		panic(cause)
	}
}
