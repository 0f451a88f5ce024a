package typed

import (
	"slices"
	"strings"
)

// An indexIdentity holds encoded texts, which are only compared and written back.
type indexIdentity struct {
	id         string // the table's name, then the index's
	definition string
}

type listedIndex struct {
	indexIdentity
	built bool
}

// An indexState records which indexes are built, and the progress of the others.
type indexState struct {
	// cursor is the store key at which the build continues, or "" if none is running.
	cursor  string
	indexes []listedIndex
}

func (s indexState) encode() []byte {
	if s.cursor == "" && len(s.indexes) == 0 {
		return nil
	}
	encoded := escape(s.cursor)
	for _, x := range s.indexes {
		encoded += x.id + x.definition + encodeFlag(x.built)
	}
	return []byte(encoded)
}

func decodeIndexState(encoded string) (s indexState, ok bool) {
	if encoded == "" {
		return s, true
	}
	cursor, rest, ok := strings.Cut(encoded, textEnd)
	s.cursor = unescape(cursor)
	for ok && rest != "" {
		var x listedIndex
		x.id, rest = cutEncodedTexts(rest, 2)
		x.definition, rest = cutEncodedTexts(rest, 1)
		if ok = rest != ""; ok {
			x.built, rest = rest[0] != 0, rest[1:]
			s.indexes = append(s.indexes, x)
		}
	}
	return s, ok
}

func loadIndexState() (s indexState, found bool) {
	stored, found := rawStore.Get([]byte(indexStateKey))
	s, ok := decodeIndexState(string(stored))
	if !ok {
		panic("the index state is malformed; leave the store keys that start with 0xFE to the SDK")
	}
	return s, found
}

func (s indexState) save() {
	if encoded := s.encode(); encoded != nil {
		rawStore.Put([]byte(indexStateKey), encoded)
	} else {
		rawStore.Delete([]byte(indexStateKey))
	}
}

func (s indexState) lists(x indexIdentity, built bool) bool {
	return slices.Contains(s.indexes, listedIndex{x, built})
}

func (s indexState) hasDefinitionsOf(other indexState) bool {
	return slices.EqualFunc(s.indexes, other.indexes, func(a, b listedIndex) bool {
		return a.indexIdentity == b.indexIdentity
	})
}

// newIndexState lists the plugin's indexes. Each is built unless one of the sources does not list it as built.
func (p *Plugin) newIndexState(sources ...indexState) (s indexState) {
	for _, x := range p.indexes {
		identity := x.layout().indexIdentity
		lacks := func(source indexState) bool { return !source.lists(identity, true) }
		s.indexes = append(s.indexes, listedIndex{identity, !slices.ContainsFunc(sources, lacks)})
	}
	return s
}

// currentIndexState returns the stored state, or the one that its absence stands for.
func (p *Plugin) currentIndexState() (_ indexState, found bool) {
	if s, found := loadIndexState(); found {
		return s, true
	}
	return p.newIndexState(), false
}

// An indexStatus is the progress of an index under one route.
type indexStatus int

const (
	waiting  indexStatus = iota // writes ignore the index
	building                    // writes maintain it
	built                       // lookups are also allowed
)

// An indexView holds what one call knows about indexes. It must not outlast the call, which may be rolled back.
type indexView struct {
	state          indexState
	loaded, stored bool
	// removals counts the entries and violations that the call has deleted, so that scans notice changes.
	removals int
	// aborted is the rejection with which the call is panicking.
	aborted error
}

func (v *indexView) status(x *index, route string) indexStatus {
	if !v.loaded {
		v.state, v.stored = loadIndexState()
		v.loaded = true
	}
	switch identity := x.layout().indexIdentity; {
	case !v.stored || v.state.lists(identity, true):
		return built
	case !v.state.lists(identity, false) || v.state.cursor < route+rowTag:
		return waiting
	case v.state.cursor < route+callTag:
		return building
	}
	return built
}

// ensureStored writes an absent state, so that a later plugin knows which indexes have entries. It follows a call of
// status.
func (v *indexView) ensureStored(p *Plugin) {
	if !v.stored {
		v.state, v.stored = p.newIndexState(), true
		v.state.save()
	}
}
