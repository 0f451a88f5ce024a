package typed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"quorate/internal/codec"
)

// An HTTPRequest is a call of an endpoint.
type HTTPRequest struct {
	// Method is GET if it is empty.
	Method string `json:"method"`
	// Path starts with "/", is relative to the endpoint's base URL, and may have a query.
	Path    string            `json:"path"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    []byte            `json:"-"`
	// JSON is an alternative to Body. It is encoded by encoding/json, and makes application/json the default content type.
	JSON any `json:"-"`
}

// An HTTPResponse is the result of [Context.Fetch].
type HTTPResponse struct {
	Status int `json:"status"`
	// Headers have lowercase names.
	Headers map[string]string `json:"headers,omitzero"`
	Body    []byte            `json:"body,omitzero"`
	// Truncated reports that the body was cut to fit the response into 32 KiB.
	Truncated bool `json:"truncated,omitzero"`
}

// Fetch sends an HTTP request to an endpoint of the tenant, unless the current call is rejected or traps. The server
// may receive it more than once. The callback receives the outcome under the current routing key, and may be nil.
//
// Fetch traps if the endpoint's name or the request is invalid, or if the encoded request exceeds 64 KiB.
func (c *Context) Fetch(endpoint string, request HTTPRequest, callback *BoundCallback[HTTPResponse]) {
	var err error
	switch {
	case !isNamePart(endpoint):
		err = errors.New(namePartRule)
	case !strings.HasPrefix(request.Path, "/"):
		err = errors.New(`the path must start with "/"`)
	case request.JSON != nil && request.Body != nil:
		err = errors.New("set either Body or JSON")
	case request.JSON != nil:
		request.Headers = withJSONContentType(request.Headers)
		request.Body, err = json.Marshal(request.JSON)
	}
	if err != nil {
		panic(fmt.Sprintf("invalid request to the endpoint %.128q: %v", endpoint, err))
	}
	request.Method = cmp.Or(request.Method, "GET")
	command := codec.Marshal(request, "the request to", endpoint)
	if len(request.Body) > 0 {
		command = append(append(command, '\n'), request.Body...)
	}
	c.send("endpoint:"+endpoint, "", command, callback.tagFor(c))
}

func withJSONContentType(headers map[string]string) map[string]string {
	for name := range headers {
		if strings.EqualFold(name, "content-type") {
			return headers
		}
	}
	extended := map[string]string{"content-type": "application/json"}
	maps.Copy(extended, headers)
	return extended
}

func decodeResponse(reply []byte) (HTTPResponse, error) {
	line, body, _ := bytes.Cut(reply, []byte("\n"))
	response, err := codec.Unmarshal[HTTPResponse](line)
	response.Body = body
	return response, err
}

// Text returns the body, with invalid UTF-8 replaced.
func (r HTTPResponse) Text() string { return replaceInvalid(string(r.Body)) }

// JSON decodes the body as json.Unmarshal does. It fails if the body is truncated, or nests more than 64 arrays and
// objects. A number in an `any` becomes a float64, which rounds integers beyond 2⁵³, so use int64 or json.Number.
func (r HTTPResponse) JSON(pointer any) error {
	if r.Truncated {
		return errors.New("cannot decode the response: its body is truncated")
	}
	// Deep recursion in encoding/json would overflow the WebAssembly stack.
	if _, err := codec.Parse(r.Body); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	return json.Unmarshal(r.Body, pointer)
}
