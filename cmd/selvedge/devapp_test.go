package main

import (
	"strconv"
	"strings"
	"sync"
	"testing"
)

func TestConsoleLinkOpensTheApplicationsFabric(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.save("notes/selvedge.yaml", "fabric: shop\n")
	args := w.arguments("selvedge dev --app notes --locations 1 --api-key " + testKey + " --port " + strconv.Itoa(w.port))
	var running sync.WaitGroup
	running.Go(func() { run(t.Context(), args, strings.NewReader(""), w, w, nil) })
	t.Cleanup(running.Wait)
	w.await(w.url(0) + "/console/?fabric=shop#apikey=" + testKey + "\n")
	w.await("created the fabric shop")
}
