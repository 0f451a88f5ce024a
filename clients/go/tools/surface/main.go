// Command surface lists the public API of the client, a generated client and the guest SDK, for
// tests/compatibility. Its argument is the root of the repository.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os"
	"path"
	"slices"
	"strings"
)

var roots = []string{"clients/go", "clients/go/internal/generated/probe", "guest-sdk/go/quorate"}

// The messages in quoratev1 follow from the .proto files, which have their own list.
var skipped = []string{"examples", "internal", "quoratev1", "tools"}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: surface REPOSITORY")
	}
	repository := os.DirFS(os.Args[1])
	visit := func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(os.Args[1], name), nil, 0)
		if err != nil {
			return err
		}
		for _, fact := range declarations(file) {
			// Declarations with internal types serve only other packages of the SDK.
			if !strings.Contains(fact, "abi.") {
				fmt.Printf("%s: %s\n", path.Dir(name), fact)
			}
		}
		return nil
	}
	for _, root := range roots {
		if err := fs.WalkDir(repository, root, visit); err != nil {
			log.Fatal(err)
		}
	}
}

func declarations(file *ast.File) (facts []string) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Name.IsExported() {
				facts = append(facts, function(node)...)
			}
		case *ast.TypeSpec:
			if node.Name.IsExported() {
				facts = append(facts, members(node)...)
			}
		case *ast.ValueSpec:
			for _, name := range node.Names {
				if name.IsExported() {
					facts = append(facts, name.Name)
				}
			}
		default:
			return true
		}
		return false
	})
	return facts
}

func function(node *ast.FuncDecl) []string {
	if node.Recv == nil {
		return []string{"func " + node.Name.Name + describe(node.Type)}
	}
	receiver := strings.TrimPrefix(describe(node.Recv.List[0].Type), "*")
	if !token.IsExported(receiver) {
		return nil
	}
	return []string{"func " + receiver + "." + node.Name.Name + describe(node.Type)}
}

func members(node *ast.TypeSpec) []string {
	var kind string
	var fields []*ast.Field
	var facts []string
	switch definition := node.Type.(type) {
	case *ast.StructType:
		kind, fields = "struct", definition.Fields.List
		facts = unkeyedLiteral(node.Name.Name, fields)
	case *ast.InterfaceType:
		kind, fields = "interface", definition.Methods.List
	default:
		kind = describe(definition)
	}
	facts = append(facts, "type "+node.Name.Name+" "+kind)
	for _, field := range fields {
		if len(field.Names) == 0 {
			facts = append(facts, node.Name.Name+" embeds "+describe(field.Type))
		}
		for _, name := range field.Names {
			if name.IsExported() {
				facts = append(facts, node.Name.Name+"."+name.Name+" "+describe(field.Type))
			}
		}
	}
	return facts
}

// unkeyedLiteral lists the fields that a literal without keys must have, in order. Other packages cannot write
// one for a struct with an unexported field.
func unkeyedLiteral(structure string, fields []*ast.Field) []string {
	var names []string
	for _, field := range fields {
		if len(field.Names) == 0 {
			embedded, _, _ := strings.Cut(describe(field.Type), "[")
			names = append(names, embedded[strings.LastIndexAny(embedded, "*.")+1:])
		}
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	if slices.ContainsFunc(names, func(name string) bool { return !token.IsExported(name) }) {
		return nil
	}
	return []string{structure + " is constructed from {" + strings.Join(names, ", ") + "}"}
}

// describe prints a type. It leaves out the names of a function's parameters, which callers cannot depend on.
func describe(expression ast.Expr) string {
	signature, ok := expression.(*ast.FuncType)
	if !ok {
		return types.ExprString(expression)
	}
	list := func(fields *ast.FieldList) string {
		var parts []string
		if fields != nil {
			for _, field := range fields.List {
				parts = append(parts, slices.Repeat([]string{describe(field.Type)}, max(len(field.Names), 1))...)
			}
		}
		return "(" + strings.Join(parts, ", ") + ")"
	}
	return list(signature.Params) + " " + list(signature.Results)
}
