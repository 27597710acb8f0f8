package lint

import (
	"go/token"
	"testing"
)

func TestSystemCollectionsAreInTheTable(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{"_leases": 1, "_system.leases": 1, "_timers": 0, "_system.locks": 0, "_key": 0} {
		tree := treeOf(t, map[string]string{
			"fabric/reserved/reserved.go": "package reserved\nconst Timers, Locks = `_timers`, `_system.locks`\n",
			"api/leases.go":               "package api\nconst leases = `" + name + "`\n",
		})
		if got := checkSystemNames(tree); len(got) != want {
			t.Errorf("%s: %v, want %d findings", name, got, want)
		}
	}
}

// treeOf makes a tree with one package for each source, by path.
func treeOf(t *testing.T, sources map[string]string) *Tree {
	t.Helper()
	tree := &Tree{fset: token.NewFileSet()}
	for path, source := range sources {
		p := &Package{Path: dir(path)}
		if err := tree.add(p, path, source); err != nil {
			t.Fatal(err)
		}
		tree.Packages = append(tree.Packages, p)
	}
	return tree
}
