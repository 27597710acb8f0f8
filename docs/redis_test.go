package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestRedisPage runs the commands of clients/redis.md.
func TestRedisPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 4)
	ports := strings.NewReplacer("6379", strconv.Itoa(s.port+2), "6380", strconv.Itoa(s.port+3))
	for _, b := range blocks(t, "clients/redis.md") {
		if b.text = ports.Replace(b.text); b.kind == "sh server" {
			s.serve(t, strings.Fields(b.text))
		} else {
			s.script(t, b)
		}
	}
	s.enough(t, 20, 7)
}

// TestMovingFromRedis follows clients/redis-moving.md with a real Redis, and reads its keys at the second location.
func TestMovingFromRedis(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 5)
	ports := strings.NewReplacer("6379", strconv.Itoa(s.port+2), "6380", strconv.Itoa(s.port+3), "6390", strconv.Itoa(s.port+4))
	folder := filepath.Join(s.folder, "old")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	old := exec.CommandContext(t.Context(), testprogram.Path(t, "redis-server"), "--bind", "127.0.0.1", "--port", ports.Replace("6390"), "--dir", folder)
	if err := old.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = old.Wait() }) // it is killed unless the page has stopped it
	s.script(t, block{text: ports.Replace(`
		until redis-cli -p 6390 PING; do sleep 0.05; done
		redis-cli -p 6390 SET session 'año 2' PXAT 4102444800000
		redis-cli -p 6390 -n 3 HSET ana city Oslo
		redis-cli -p 6390 RPUSH jobs $(seq 1000)
		redis-cli -p 6390 SADD online ana ben
		redis-cli -p 6390 ZADD board 0.5 ana inf ben
		redis-cli -p 6390 XADD events 7-1 kind click
		redis-cli -p 6390 XGROUP CREATE events mail 0
		redis-cli -p 6390 XREADGROUP GROUP mail cho STREAMS events '>'`)})
	for _, b := range blocks(t, "clients/redis-moving.md") {
		switch b.text = ports.Replace(b.text); b.kind {
		case "sh server":
			s.serve(t, strings.Fields(b.text))
		case "sh":
			s.script(t, b)
		}
	}
	s.script(t, block{text: ports.Replace(`
		selvedge status --wait --api-key demo.root.secret
		printf '%s\n' 'GET session' 'PEXPIRETIME session' 'LLEN jobs' 'LINDEX jobs 499' 'SMEMBERS online' 'ZRANGE board 0 -1 WITHSCORES' | redis-cli -p 6380 | xargs
		#> año 2 4102444800000 1000 500 ana ben ana 0.5 ben inf
		printf '%s\n' 'XRANGE events - +' 'XPENDING events mail' 'SELECT 3' 'HGETALL ana' | redis-cli -p 6380 | xargs
		#> 7-1 kind click 1 7-1 7-1 cho 1 OK city Oslo`)})
}
