package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"quorate/typed"
)

type color string

func (color) EnumValues() []string { return []string{"red", "dark-green"} }

type item struct {
	Name  string `json:"name"`
	Count int64  `json:"count"`
}

type values struct {
	Text    *string          `json:"text"`
	Flag    *bool            `json:"flag"`
	Integer *int             `json:"integer"`
	Float   *float64         `json:"float"`
	Int64   *int64           `json:"int64"`
	Uint64  *uint64          `json:"uint64"`
	Decimal *typed.Decimal   `json:"decimal"`
	Bytes   []byte           `json:"bytes,omitzero"`
	Time    *time.Time       `json:"time"`
	Color   *color           `json:"color"`
	List    []int64          `json:"list,omitzero"`
	Map     map[string]int64 `json:"map,omitzero"`
	Items   []item           `json:"items,omitzero"`
}

var echoed = typed.NewEvent[values](plugin, "echoed", "The arguments of echo.")

var _ = typed.NewCommand(plugin, "echo", "Emits and returns its arguments.",
	func(ctx *typed.Context, v values) (values, error) {
		echoed.Emit(ctx, v)
		return v, nil
	})

var _ = typed.NewQuery(plugin, "native", "Returns the native text of the field that is set.",
	func(_ *typed.QueryContext, v values) (string, error) { return v.native(), nil })

func (v values) native() string {
	switch {
	case v.Text != nil:
		return fmt.Sprintf("%x", *v.Text)
	case v.Bytes != nil:
		return fmt.Sprintf("%x", v.Bytes)
	case v.Float != nil:
		return fmt.Sprintf("%016x", math.Float64bits(*v.Float))
	case v.Time != nil:
		return fmt.Sprint(v.Time.UnixMilli())
	}
	parts := slices.Concat(plain(v.Flag), plain(v.Integer), plain(v.Int64), plain(v.Uint64), plain(v.Decimal), plain(v.Color))
	for _, number := range v.List {
		parts = append(parts, fmt.Sprint(number))
	}
	for _, key := range slices.Sorted(maps.Keys(v.Map)) {
		parts = append(parts, fmt.Sprintf("%s=%d", key, v.Map[key]))
	}
	for _, item := range v.Items {
		parts = append(parts, fmt.Sprintf("%s=%d", item.Name, item.Count))
	}
	return strings.Join(parts, ",")
}

func plain[T any](value *T) []string {
	if value == nil {
		return nil
	}
	return []string{fmt.Sprint(*value)}
}
