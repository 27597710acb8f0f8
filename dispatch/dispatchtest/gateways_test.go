package dispatchtest_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch/dispatchtest"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestMain(m *testing.M) { testnet.Main(m) }

func TestGateways(t *testing.T) {
	t.Parallel()
	dispatchtest.Run(t, dispatchtest.HTTP(), dispatchtest.Gateway{Name: "line", Protocol: lineProtocol, Dial: dialLine})
}

// If the line gateway needs more, package dispatch lacks something that every protocol would have to build.
func TestLineGatewayNeedsOnlyDispatch(t *testing.T) {
	t.Parallel()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "linegateway_test.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ours, packages []string
	for _, i := range file.Imports {
		folder, isOurs := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), "github.com/selvedge-db/selvedge/")
		packages = append(packages, path.Base(folder))
		if isOurs {
			ours = append(ours, folder)
		}
	}
	if want := []string{"dispatch", "dispatch/command", "errcode", "gateway/listen", "value"}; !slices.Equal(ours, want) {
		t.Errorf("the gateway imports %v, want %v", ours, want)
	}
	// Without an importer the type checker ignores qualified names, but still reports those of other files.
	checker := types.Config{Error: func(err error) {
		if _, name, undefined := strings.Cut(err.Error(), "undefined: "); undefined && !slices.Contains(packages, name) {
			t.Errorf("the gateway uses %s of another file", name)
		}
	}}
	_, _ = checker.Check("line", files, []*ast.File{file}, nil)
}
