package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestReceiptWaitsForTheCursorOfAMigration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		folder := t.TempDir()
		s := startSystemFabric(t, "fra", folder)
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		sendAtFra(s.regionFabric, "POST", "/collection", placedByKey)
		eu := at(t, s.planet.Dev, "fra", s.ref("eu").FabricName())
		s.must(reserved.Ensure(within(t), eu, reserved.Application))
		save := func(checkpoint string) {
			w := fabric.NewWrite(fabric.Upsert, reserved.Application, fabric.MigrationCheckpointPrefix+"m", value.Object().With("format", value.Int(1)).With("json", value.String(checkpoint)))
			_, err := eu.Commit(within(t), fabric.Transaction{Writes: []fabric.Write{w}})
			s.must(err)
		}
		save(`{"name":"m","cursor":"\"eu:ana:canary\""}`)
		eventually(t, "the receipt names the migration", func() bool {
			receipt, err := client.Subjects{Client: s.client("fra")}.Erase(within(t), "eu:ana", true)
			return err == nil && strings.Contains(receipt.Regions[0].Problem, "migration m has stopped")
		})
		save(`{"name":"m","done":true}`)
		eraseAna(s.regionFabric, folder, "canary")
	})
}
