package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

func TestReceiptWaitsForTheCursorOfAMigration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra")
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		sendAtFra(s.regionFabric, "POST", "/collection", placedByKey)
		eu := s.planet.Fabric("fra", s.ref("eu").FabricName())
		s.must(reserved.Ensure(testplanet.Ctx(t), eu, reserved.Application))
		save := func(checkpoint string) {
			w := fabric.NewWrite(fabric.Upsert, reserved.Application, fabric.MigrationCheckpointPrefix+"m", value.Object().With("format", value.Int(1)).With("json", value.String(checkpoint)))
			_, err := eu.Commit(testplanet.Ctx(t), fabric.Transaction{Writes: []fabric.Write{w}})
			s.must(err)
		}
		save(`{"name":"m","cursor":"\"eu:ana:canary\""}`)
		testplanet.Await(t, "the receipt names the migration", func() bool {
			receipt, err := client.Subjects{Client: s.client("fra")}.Erase(testplanet.Ctx(t), "eu:ana", true)
			return err == nil && strings.Contains(receipt.Regions[0].Problem, "migration m has stopped")
		})
		save(`{"name":"m","done":true}`)
		eraseAna(s.regionFabric, s.planet.Folder, "canary")
	})
}
