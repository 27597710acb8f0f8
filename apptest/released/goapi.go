package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"reflect"
	"strings"
)

// goPackage has the declarations of a package by the name of their type.
type goPackage struct {
	facts   Facts
	types   map[string]*ast.TypeSpec
	methods map[string][]*ast.FuncDecl
}

// GoAPI describes the exported declarations of the package in a folder, so that releases can be compared. The result maps each
// subject, such as "type Client", to its facts: one string for each field, method or signature. Names of parameters do not
// matter, and members of embedded types count as those of the outer type.
func GoAPI(folder fs.FS) (Facts, error) {
	p := goPackage{facts: Facts{}, types: map[string]*ast.TypeSpec{}, methods: map[string][]*ast.FuncDecl{}}
	names, err := fs.Glob(folder, "*.go")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := fs.ReadFile(folder, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, declaration := range file.Decls {
			p.addDeclaration(declaration)
		}
	}
	for name := range p.types {
		if ast.IsExported(name) {
			p.addMembers("type "+name, name)
		}
	}
	return p.facts, nil
}

func (p *goPackage) addDeclaration(declaration ast.Decl) {
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		switch {
		case !d.Name.IsExported():
		case d.Recv == nil:
			p.facts.add("func "+d.Name.Name, signature(d.Type))
		default:
			receiver := typeName(d.Recv.List[0].Type)
			p.methods[receiver] = append(p.methods[receiver], d)
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.TypeSpec:
				p.types[s.Name.Name] = s
			case *ast.ValueSpec:
				p.addValues(d.Tok, s)
			}
		}
	}
}

func (p *goPackage) addValues(kind token.Token, s *ast.ValueSpec) {
	for i, name := range s.Names {
		if !name.IsExported() {
			continue
		}
		fact := kind.String()
		if s.Type != nil {
			fact += " " + goType(s.Type)
		}
		if kind == token.CONST && i < len(s.Values) {
			fact += " = " + types.ExprString(s.Values[i])
		}
		p.facts.add(name.Name, fact)
	}
}

// addMembers adds the fields and methods of a type to a subject.
func (p *goPackage) addMembers(subject, name string) {
	spec, ok := p.types[name]
	if !ok {
		return
	}
	for _, method := range p.methods[name] {
		p.facts.add(subject, method.Name.Name+signature(method.Type))
	}
	switch t := spec.Type.(type) {
	case *ast.StructType:
		p.facts.add(subject, "struct")
		p.addFields(subject, "", t)
	case *ast.InterfaceType:
		p.facts.add(subject, "interface")
		for _, method := range t.Methods.List {
			fact := goType(method.Type)
			if len(method.Names) > 0 {
				fact = method.Names[0].Name + " " + fact
			}
			p.facts.add(subject, fact)
			p.facts.require(subject, fact) // a new method would break the types that implement the interface
		}
	default:
		p.facts.add(subject, goType(t))
	}
}

func (p *goPackage) addFields(subject, path string, t *ast.StructType) {
	for _, field := range t.Fields.List {
		if embedded := typeName(field.Type); len(field.Names) == 0 {
			p.addMembers(subject, embedded)
			if ast.IsExported(embedded) || p.types[embedded] == nil {
				p.facts.add(subject, "embeds "+goType(field.Type))
			}
		}
		for _, name := range field.Names {
			if name.IsExported() {
				p.facts.add(subject, path+"."+name.Name+" "+goType(field.Type)+jsonName(field))
				ast.Inspect(field.Type, func(n ast.Node) bool {
					inner, ok := n.(*ast.StructType)
					if ok {
						p.addFields(subject, path+"."+name.Name, inner)
					}
					return !ok
				})
			}
		}
	}
}

func jsonName(field *ast.Field) string {
	if field.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
	return " as " + name
}

// typeName returns Cursor for *Cursor[T].
func typeName(e ast.Expr) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(e), "*"), "[")
	return name
}

// goType formats a type. It omits the names of parameters, and the fields of an
// anonymous struct, which have their own facts.
func goType(e ast.Expr) string {
	if f, ok := e.(*ast.FuncType); ok {
		return "func" + signature(f)
	}
	if before, _, ok := strings.Cut(types.ExprString(e), "struct{"); ok {
		return before + "struct"
	}
	return types.ExprString(e)
}

func signature(f *ast.FuncType) string {
	text := "(" + goTypes(f.Params) + ") (" + goTypes(f.Results) + ")"
	if f.TypeParams != nil {
		return "[" + goTypes(f.TypeParams) + "]" + text
	}
	return text
}

func goTypes(fields *ast.FieldList) string {
	if fields == nil {
		return ""
	}
	var all []string
	for _, field := range fields.List {
		for range max(1, len(field.Names)) {
			all = append(all, goType(field.Type))
		}
	}
	return strings.Join(all, ", ")
}
