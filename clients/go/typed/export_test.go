package typed

var EncodeRequest = encodeRequest

func Unmarshal[T any](payload string) (T, error) { return unmarshal[T]([]byte(payload), "the payload") }
