package quickjs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// A large host reply during a promise job frees the buffer that held the event. The job reuses that memory, so the host must
// not write to the old buffer afterwards.
func TestLargeAnswerInJobDamagesNoMemory(t *testing.T) {
	t.Parallel()
	text := func(bytes int) string { return `"` + strings.Repeat("a", bytes) + `"` }
	h := &host{answer: func(string, []byte) []byte { return []byte(text(256 << 10)) }}
	r, _, err := call(t, `export default async (event, db) => {
  await null
  db.get('a', 'b')
  const blocks = Array.from({length: 32}, () => new Int32Array(2048).fill(-1))
  await null
  return blocks.filter(block => block.some(word => word !== -1)).length
}`, text(32<<10), quickjs.DefaultLimits(), h)
	if err != nil || string(r.Value) != "0" {
		t.Errorf("%s blocks are damaged, %v", r.Value, err)
	}
}
