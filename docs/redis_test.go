package docs_test

import (
	"strconv"
	"strings"
	"testing"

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
