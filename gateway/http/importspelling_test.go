package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestImportRefusesOptionsSpeltAsFlags(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"towns"}`)
		for given, want := range map[string]string{"dry-run=true": "dryRun", "dry_run=true": "dryRun", "dryrun=true": "dryRun",
			"date-format=DD.MM.YYYY": "dateFormat", "skip-lines=1": "skipLines", "on-error=stop": "onError"} {
			if reply := w.call("POST", base+"/import?collection=towns&"+given, "n,town\n1,Ulm\n"); reply.status != 400 || !strings.Contains(reply.body, want) {
				t.Errorf("%s: %d %s, want 400 and %s", given, reply.status, reply.body, want)
			}
		}
	})
}
