package lua

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	glua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// The globals that rewritten code calls. No identifier can hide them.
const (
	concatName = "(concat)"
	boundName  = "(bound)"
)

// maxSyntaxDepth bounds the recursion of the compiler.
const maxSyntaxDepth = 4000

// compile compiles a chunk. It first rewrites the constructs in which gopher-lua differs from Lua 5.1.
func compile(source, name string) (*glua.FunctionProto, error) {
	chunk, err := parse.Parse(strings.NewReader(source), name)
	if syntax := (*parse.Error)(nil); errors.As(err, &syntax) {
		if syntax.Pos.Line == parse.EOF {
			syntax.Pos.Line, syntax.Token = strings.Count(source, "\n")+1, "<eof>"
		}
		return nil, fmt.Errorf("%s:%d: %s near '%.40s'", name, syntax.Pos.Line, syntax.Message, syntax.Token)
	}
	if err != nil {
		return nil, err
	}
	if !rewrite(reflect.ValueOf(chunk), 0) {
		return nil, fmt.Errorf("%s: chunk has too many syntax levels", name)
	}
	return glua.Compile(chunk, name)
}

// rewrite applies rewriteNode to a syntax tree, from the leaves up. It reports false if the tree is too deep.
func rewrite(v reflect.Value, depth int) bool {
	ok := depth <= maxSyntaxDepth
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if ok = ok && rewrite(v.Elem(), depth+1); ok && v.Kind() == reflect.Interface && !v.IsNil() {
			v.Set(reflect.ValueOf(rewriteNode(v.Interface())))
		}
	case reflect.Slice:
		for i := 0; ok && i < v.Len(); i++ {
			ok = rewrite(v.Index(i), depth)
		}
	case reflect.Struct:
		for i := 0; ok && i < v.NumField(); i++ {
			ok = rewrite(v.Field(i), depth)
		}
	}
	return ok
}

func rewriteNode(node any) any {
	switch n := node.(type) {
	case *ast.NumberExpr: // a leading zero does not mean octal
		if trimmed := strings.TrimLeft(n.Value, "0"); trimmed != "" && trimmed[0] >= '1' && trimmed[0] <= '9' {
			n.Value = trimmed
		}
	case *ast.StringConcatOpExpr: // numbers become text with 14 digits
		if rest, isCall := n.Rhs.(*ast.FuncCallExpr); isCall && len(rest.Args) < 16 {
			if name, _ := rest.Func.(*ast.IdentExpr); name != nil && name.Value == concatName {
				return callOf(concatName, append([]ast.Expr{n.Lhs}, rest.Args...)...)
			}
		}
		return callOf(concatName, n.Lhs, n.Rhs)
	case *ast.NumberForStmt: // the bounds may be strings
		for _, bound := range []*ast.Expr{&n.Init, &n.Limit, &n.Step} {
			if _, isNumber := (*bound).(*ast.NumberExpr); *bound != nil && !isNumber {
				*bound = callOf(boundName, *bound)
			}
		}
	case *ast.AssignStmt: // all values are computed before the first is assigned, as in a, b = b, a
		if len(n.Lhs) > 1 {
			return throughLocals(n)
		}
	}
	return node
}

// throughLocals returns a block that computes the operands of a multiple assignment, and then assigns them one by one.
func throughLocals(n *ast.AssignStmt) ast.Stmt {
	block := at(n, &ast.DoBlockStmt{})
	operands, values := at(n, &ast.LocalAssignStmt{}), at(n, &ast.LocalAssignStmt{Exprs: n.Rhs})
	declare := func(in *ast.LocalAssignStmt) ast.Expr {
		name := fmt.Sprintf("(%d)", len(operands.Names)+len(values.Names))
		in.Names = append(in.Names, name)
		return at(n, &ast.IdentExpr{Value: name})
	}
	var assignments []ast.Stmt
	for _, target := range n.Lhs {
		if field, isField := target.(*ast.AttrGetExpr); isField {
			operands.Exprs = append(operands.Exprs, field.Object, field.Key)
			field.Object, field.Key = declare(operands), declare(operands)
		}
		assignments = append([]ast.Stmt{at(n, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{declare(values)}})}, assignments...)
	}
	if len(operands.Names) > 0 {
		block.Stmts = append(block.Stmts, operands)
	}
	block.Stmts = append(append(block.Stmts, values), assignments...)
	return block
}

// callOf returns a call of a global with one value for each argument, and one result.
func callOf(name string, args ...ast.Expr) ast.Expr {
	switch last := args[len(args)-1].(type) {
	case *ast.FuncCallExpr:
		last.AdjustRet = true
	case *ast.Comma3Expr:
		last.AdjustRet = true
	}
	return at(args[0], &ast.FuncCallExpr{Func: at(args[0], &ast.IdentExpr{Value: name}), Args: args, AdjustRet: true})
}

// at gives a new node the lines of an existing one.
func at[T ast.PositionHolder](origin ast.PositionHolder, node T) T {
	node.SetLine(origin.Line())
	node.SetLastLine(origin.LastLine())
	return node
}
