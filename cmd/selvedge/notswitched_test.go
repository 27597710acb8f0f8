package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestCommandsNameLocationsThatHaveNotSwitched(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.serve("selvedge dev --locations fra,syd --api-key " + testKey)
	w.must(os.Mkdir(filepath.Join(w.dir, "notes"), 0o700))
	declare := func(field string) {
		manifest := "fabric: _system\ncollections: {a: {schema: {required: [" + field + "]}}}\n"
		w.must(os.WriteFile(filepath.Join(w.dir, "notes", "selvedge.yaml"), []byte(manifest), 0o600))
	}
	declare("first")
	w.run("selvedge apply notes", exitDone)
	c, err := client.New(client.Config{URL: w.url(0), APIKey: testKey})
	w.must(err)
	t.Cleanup(c.CloseIdle)
	w.must(c.CutLink(t.Context(), "fra", "syd"))
	w.must(c.CutLink(t.Context(), "syd", "fra"))
	declare("second")
	for _, line := range []string{"apply notes", "apply notes --dry-run", "rollback --dry-run", "deploys", "rollback"} {
		w.run("selvedge "+line, exitDone, "not switched yet: syd")
	}
	for _, line := range []string{"apply notes", "deploys", "rollback"} {
		w.run("selvedge "+line+" --output json", exitDone, `"notSwitched"`)
	}
}
