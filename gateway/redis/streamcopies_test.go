package redis_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// fillStream leaves a stream with each kind of record, and checkStream uses them all.
const (
	fillStream = "XGROUP CREATE s g $ MKSTREAM; XADD s 1 n 1; XADD s 2 n \xff; XADD s 3 n 3; XDEL s 3; XREADGROUP GROUP g c COUNT 1 STREAMS s >; EXPIRE s 9000"

	checkStream   = "XPENDING s g; XREADGROUP GROUP g c STREAMS s 0; XREADGROUP GROUP g d STREAMS s >; XADD s 3-* n 4; PERSIST s"
	checkedStream = "[1 1-0 1-0 [[c 1]]]; [[s [[1-0 [n 1]]]]]; [[s [[2-0 [n \xff]]]]]; 3-1; 1"
)

func TestStreamOutlivesItsMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra/a1", "fra/a2", "fra/a3")
		p.MakeOwner("fra/a1")
		c := logIn(p, "fra/a2", rootKey)
		c.Do(fillStream)
		reader := blocked(p, "fra/a3", "XREAD BLOCK 0 STREAMS s $")
		p.Crash("fra/a1")
		p.Owner("fra/a2", "fra/a3")
		c.Await("XLEN s", "2")
		c.Expect(checkStream, checkedStream)
		receive(t, reader, "[[s [[3-1 [n 4]]]]]")
	})
}

func TestStreamInABackupAndAnExport(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withStrongRedis(t, "fra")
		logIn(p, "fra", rootKey).Do(fillStream)
		backup, data := filepath.Join(t.TempDir(), "backup"), p.Machine("fra").Config.Data
		p.Must(p.Node("fra").Backup(p.Ctx(), backup))
		p.Stop("fra")
		p.Must(os.RemoveAll(data))
		p.Must(node.Restore(p.Ctx(), backup, data, true, node.EncryptionConfig{}))
		p.Start("fra")

		var documents []string
		p.Must(p.Client("fra", "_system").ExportEach(p.Ctx(), "redis0", func(document json.RawMessage) error {
			documents = append(documents, string(document))
			return nil
		}))
		p.Call("fra", "_system", `POST /collection {"name":"redis1","strong":true}`)
		p.Call("fra", "_system", `POST /import/redis1 {"data":[`+strings.Join(documents, ",")+`]}`)
		logIn(p, "fra", rootKey).Expect(checkStream+"; SELECT 1; "+checkStream, checkedStream+"; OK; "+checkedStream)
	})
}

func TestShardedAndPlacedCollectionsRefuseStreams(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const refusals = "-ERR bad-parameter; -ERR wrong-scope; -ERR bad-parameter; -ERR bad-parameter"
		const commands = "XADD s 1 n 1; XLEN s; XREAD BLOCK 0 STREAMS s $; XREADGROUP GROUP g c BLOCK 0 STREAMS s >"
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		p.Call("fra", "shop", `POST /collection {"name":"redis0","placement":{"shardBy":"_key","shards":2}}`)
		p.Call("fra", "shop", `POST /collection {"name":"redis1","placement":{"by":"_key"}}`)
		logIn(p, "fra", "shop:apikey "+rootKey).Expect(commands+"; SELECT 1; "+commands, refusals+"; OK; "+refusals)
	})
}
