package typed

import (
	"fmt"
	"strings"

	"quorate/internal/codec"
)

const (
	maxNameBytes = 64
	letters      = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	nameRule     = "a name must match [A-Za-z][A-Za-z0-9_]* and have at most 64 characters"
)

// describe validates every definition, and returns the plugin's description.
func (p *Plugin) describe() ([]byte, error) {
	var schemas codec.Schemas
	description := codec.Object{}.With("format", codec.Raw("1")).With("stateVersion", codec.Raw(fmt.Sprint(p.version)))
	for _, section := range []section{commands, queries, scheduled, events, rejections, tables} {
		var entries codec.Object
		for i, d := range p.definitions {
			if d.section != section && (d.section != callbacks || section != scheduled) {
				continue
			}
			entry, problem := d.entry(&schemas, p.definitions[:i])
			if section == rejections && len(p.indexes) > 0 && isIndexRejection(d.name) {
				problem = fmt.Sprintf("the SDK reserves this code for the %s; choose another", p.indexes[0])
			}
			if problem != nil {
				return nil, fmt.Errorf("invalid definition of %q in %s: %v", d.name, d.section, problem)
			}
			entries = entries.With(d.name, entry)
		}
		if section == rejections && len(p.indexes) > 0 {
			entries = describeIndexRejections(entries)
		}
		description = description.With(string(section), entries)
	}
	return codec.Append(nil, description.With("$defs", schemas.Definitions)), nil
}

func isName(name string) bool {
	return name != "" && len(name) <= maxNameBytes && strings.Contains(letters, name[:1]) &&
		strings.Trim(name, letters+"0123456789_") == ""
}

func (d definition) entry(schemas *codec.Schemas, earlier []definition) (_ codec.Object, problem any) {
	if !isName(d.name) {
		return nil, nameRule
	}
	if d.section == rejections && (d.name == unknownMethod || d.name == invalidArguments) {
		return nil, "the SDK reserves this code"
	}
	for _, other := range earlier {
		if other.name == d.name && (other.section == d.section || other.run != nil && d.run != nil) {
			return nil, "the name is defined twice"
		}
	}
	// An unsupported type panics.
	defer func() { problem = recover() }()
	return append(codec.Object{}.WithText("description", d.description), d.describe(schemas)...), nil
}

// describeAs describes a definition that consists of one schema.
func describeAs[T any](member string) func(*codec.Schemas) codec.Object {
	return func(schemas *codec.Schemas) codec.Object {
		return codec.Object{}.With(member, schemas.Of(codec.For[T]()))
	}
}
