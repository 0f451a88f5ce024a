package typed

import (
	"bytes"
	"errors"
	"slices"

	"quorate/internal/codec"
	"quorate/ranges"
)

// importMethod loads rows into a table. docs/reference/typed.md specifies it.
const importMethod = "$import"

// An importer is a [Table] of any types.
type importer interface {
	name() string
	// storeRow takes parsed JSON. It returns what happened to the row, or a [Rejection] if the row was refused.
	storeRow(ctx *Context, key, value any, replace bool) (verdict string, refusal error)
}

// importRows replies with a verdict for each row.
func (p *Plugin) importRows(ctx *Context, args codec.Object) ([]byte, error) {
	if err := checkOperator(importMethod); err != nil {
		return nil, err
	}
	name, hasName := args.Get("table").(string)
	rows, hasRows := args.Get("rows").([]any)
	replace, hasReplace := args.Get("replace").(bool)
	isDryRun, hasDryRun := args.Get("dryRun").(bool)
	if !hasName || !hasRows || !hasReplace || !hasDryRun || !args.HasOnly("table", "rows", "replace", "dryRun") {
		return nil, InvalidArgument("", "expected `table`, `rows`, `replace` and `dryRun`")
	}
	at := slices.IndexFunc(p.tables, func(t importer) bool { return t.name() == name })
	if at < 0 {
		return nil, InvalidArgument("table", "the plugin has no such table")
	}
	isRouted, verdicts := p.isRouted(), make([]any, len(rows))
	for i, row := range rows {
		parts, _ := row.([]any)
		isValid := len(parts) == 3
		if isValid {
			ctx.route, isValid = parts[0].(string)
		}
		if !isValid || len(ctx.route) > maxRoutingKeyBytes {
			return nil, InvalidArgument("rows", "expected [ROUTING_KEY, KEY, ROW]")
		}
		if isRouted && !ranges.Owns(ranges.Position([]byte(ctx.route))) {
			verdicts[i] = "elsewhere"
			continue
		}
		verdict, err := p.tables[at].storeRow(ctx, parts[1], parts[2], replace)
		verdicts[i] = verdict
		if refusal := (*Rejection)(nil); errors.As(err, &refusal) {
			verdicts[i] = refusal.encode(refusal.Message)
		}
	}
	reply := codec.Append(nil, verdicts)
	if isDryRun {
		return nil, &Rejection{"DRY_RUN", "nothing was changed", reply}
	}
	return reply, nil
}

func (t Table[K, V]) name() string { return t.table.name }

func (t Table[K, V]) storeRow(ctx *Context, keyJSON, rowJSON any, replace bool) (string, error) {
	var key K
	var row V
	if err := codec.For[K]().AsTuple().Decode(keyJSON, &key, false); err != nil {
		return "", invalidPart("key", err)
	}
	if err := codec.For[V]().Decode(rowJSON, &row, false); err != nil {
		return "", invalidPart("value", err)
	}
	stored, exists := rawStore.Get(t.table.storeKey(ctx, partsOf(&key)))
	if !exists {
		return "added", t.TryPut(ctx, key, row)
	}
	// An earlier version may have written the stored row, so its text can differ.
	encode := func(row V) []byte { return codec.Marshal(row, "a row of table", t.table.name) }
	if old, err := codec.Unmarshal[V](stored); err == nil && bytes.Equal(encode(old), encode(row)) {
		return "unchanged", nil
	}
	if !replace {
		return "kept", nil
	}
	return "replaced", t.TryPut(ctx, key, row)
}

func invalidPart(part string, err *codec.Error) error {
	return InvalidArgument(err.In(part).Path(), err.Problem)
}
