package settest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

func TestReceiptWaitsForWhatCameFromAnUnclearKey(t *testing.T) {
	t.Parallel()
	const input = `PUT /pipelines/reader {"text": "CREATE STREAM chat (text STRING); `
	for name, c := range map[string]struct {
		deploy   string
		handled  [2]string // a request, and a text of its reply once the message is handled
		problem  string
		remedies []string
	}{
		"state": {deploy: input + `INSERT INTO lists SELECT count() AS n, distinctCount(text) AS texts FROM chat WINDOW TUMBLING_LENGTH(2);"}`,
			handled: [2]string{"GET /pipelines/reader", `"events":1`}, problem: "the state of pipeline reader",
			remedies: []string{`POST /streams/chat/messages [{"key": "s1of2:bea", "value": {"text": "closes the window"}}]`}},
		"output": {deploy: input + `CREATE SINK lines WITH (type = 'log') (text STRING); INSERT INTO lines SELECT text FROM chat;"}`,
			handled: [2]string{"GET /pipelines/reader", `"events":1`}, problem: "the stream reader-log", remedies: []string{"PUT /collection/reader-log/truncate"}},
		"timer": {deploy: `PUT /functions/reader {"stream": "chat", "code": "export default (e, db, {timers}) => { timers.after(3600000, e.value.text); db.publish('done', 'handled') }"}`,
			handled: [2]string{"GET /streams/done/messages?after=earliest", "handled"}, problem: "a timer of function reader",
			remedies: []string{"DELETE /functions/reader", `PUT /functions/reader {"stream": "chat", "code": "export default () => {}"}`}},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
				var key string // the second shard stores its messages, and the first its documents
				for i := 0; key == "" || (&region.Placement{ShardBy: region.KeyField, Shards: 2}).WholeKeys(key)[0][:5] != "s2of2"; i++ {
					key = fmt.Sprint("ana", i)
				}
				s.await(`POST /collection {"name": "users", "placement": {"shardBy": "team", "shards": 2}}`)
				s.await(`POST /streams/chat?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
				s.await(`POST /streams/done?global=true {}`)
				s.await(c.deploy)
				s.await(`POST /streams/chat/messages [{"key": "` + key + `", "value": {"text": "secret-text"}}]`)
				s.await(c.handled[0], c.handled[1])
				s.await("PUT /collection/chat/truncate")

				s.await(erasureInShard("s1of2:bystander"), `"complete":true`)
				s.await(erasureInShard("s1of2:"+key), `"complete":false`, c.problem)
				for _, request := range c.remedies {
					if strings.Contains(request, "reader-log") {
						s.awaitIn("s2of2", request, "")
					} else {
						s.await(request)
					}
				}
				s.await(erasureInShard("s1of2:"+key), `"complete":true`)
				s.Must(s.checkFiles("", "secret-", false))
			})
		})
	}
}
