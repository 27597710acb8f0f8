package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestRaisingAnEditionNeedsConsent(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.serve("selvedge dev --locations 1 --api-key demo.root.secret")
	w.save("blog/functions/greet.js", "export default () => 1\n")
	for _, fabric := range []string{"byApply", "byCommand"} {
		w.save("blog/selvedge.yaml", "fabric: "+fabric+"\n")
		w.run("selvedge apply blog", exitDone)
	}
	const listed = "function greet at its next deployment: it becomes strict"
	w.run("selvedge fabric edition byCommand 2 --dry-run", exitDone, listed)
	w.run("selvedge fabric edition byCommand 2", exitFailed, listed, "needs --yes")
	w.run("selvedge fabric edition byCommand", exitDone, "has edition 1")
	w.run("selvedge fabric edition byCommand 2 --yes", exitDone, "has edition 2")
	w.run("selvedge fabric edition byCommand 1", exitFailed, "cannot go back")

	w.save("blog/selvedge.yaml", "fabric: byApply\nedition: 2\n")
	w.run("selvedge apply blog", exitFailed, listed, "needs --yes")
	w.run("selvedge fabric edition byApply", exitDone, "has edition 1")
	w.run("selvedge apply blog --yes", exitDone, "strict: true")
	w.run("selvedge pull copy --fabric byApply", exitDone)
	if manifest := w.read("copy/selvedge.yaml"); !strings.Contains(manifest, "edition: 2") || strings.Contains(manifest, "strict") {
		t.Error(manifest)
	}
	w.run("selvedge apply blog --fabric _system", exitDone) // it is empty
	w.run("selvedge fabric edition _system", exitDone, "has edition 2")
}

func TestFlagsWinOverTheEdition(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.run("selvedge dev --edition 3", exitUsage, "no edition 3")
	w.serve("selvedge dev --locations 2 --edition 2 --api-key demo.root.secret")
	w.run("selvedge fabric edition _system --url http://127.0.0.1:8401", exitDone, "has edition 2")
	w.run("selvedge fabric create new", exitDone)
	w.run("selvedge fabric edition new", exitDone, "has edition 2")
	w.run("selvedge fabric create old --edition 1", exitDone)
	w.run("selvedge fabric edition old", exitDone, "has edition 1")

	w.save("lax.js", "export default () => { Promise.reject(new Error('lost')); return 'done' }\n")
	deploy := "selvedge fn deploy " + filepath.Join(w.dir, "lax.js")
	w.run(deploy, exitDone)
	w.run("selvedge fn call lax", exitFailed, "lost")
	w.run(deploy+" --strict=false", exitDone, "no longer strict")
	w.run("selvedge fn call lax", exitDone, "done")

	w.run("selvedge stream create s", exitDone)
	if out := w.run("selvedge stream subscribe s mine", exitDone); strings.Contains(out, "warning") {
		t.Error(out)
	}
	w.run("selvedge stream subscribe s ours --private=false", exitDone)
	w.run("selvedge stream subscribe s mine --private=false", exitFailed, "it is private")
	w.run("selvedge stream subscribe s ours --private=false", exitDone)

	w.save("broken.js", "export default () => { throw new Error('not yet') }\n")
	w.run("selvedge fn deploy "+filepath.Join(w.dir, "broken.js")+" --name lax --stream s --attempts 100", exitDone)
	w.run("selvedge stream publish s 1", exitDone)
	w.run("selvedge fn rollback lax --drop-backlog", exitDone)

	w.save("rows.csv", "Source,shop\nOwner,Ana\n\nname,city,age,size\nDan,Rom,1,2\nEva,Bern,2,3\n")
	w.run("selvedge collection create c --shard-by _key --shards 2", exitDone)
	w.run("selvedge import "+filepath.Join(w.dir, "rows.csv")+" --to c", exitFailed, "nothing was imported", "--skip-lines 3")
	w.run("selvedge import "+filepath.Join(w.dir, "rows.csv")+" --to c --skip-lines 3", exitDone)
	w.run("selvedge collection truncate c", exitFailed, "atomic=false")
	w.run("selvedge collection truncate c --atomic=false", exitDone, "warning: each shard")
}
