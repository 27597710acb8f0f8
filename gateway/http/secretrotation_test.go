package http_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestSecretRotatedDuringAnAction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"steps"}`)
		w.good(202, "POST", base+"/streams/started", "")
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter2"}`)
		w.deploy("act", `export default async (event, db, { secrets }) => {
  const first = secrets.get('key')
  db.publish('started', 1)
  while (!db.get('steps', 'rotated')) await new Promise(resolve => setTimeout(resolve, 20))
  const keys = first + ' and ' + secrets.get('key')
  console.log(keys)
  db.request('http://localhost', { body: keys })
  throw new Error(keys)
}`, asAction, `,"secrets":["key"],"hosts":["localhost"]`)
		var reply string
		var call sync.WaitGroup
		call.Go(func() { reply = w.call("POST", base+"/functions/act/call", "").body })
		w.awaitMessages("started", 1)
		w.good(200, "PUT", base+"/secrets/key", `{"value":"hunter3"}`)
		w.good(202, "POST", base+"/document/steps", `{"_key":"rotated"}`)
		call.Wait()
		for _, text := range []string{reply, w.call("GET", base+"/functions/act/logs", "").body, w.awaitMessages("act-requests", 1)[0]} {
			if strings.Contains(text, "hunter") || !strings.Contains(text, " and ") {
				t.Errorf("want both keys redacted: %s", text)
			}
		}
	})
}
