package live

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// encodeDigests does what a client does.
func encodeDigests(rows []string, runRows int) []byte {
	const rowBase, runBase = 0x1a2b3c4d5e6f7081, 0x0f1e2d3c4b5a6978
	order := binary.BigEndian
	data := order.AppendUint16(order.AppendUint16([]byte{digestsVersion}, uint16(len(rows))), uint16(runRows))
	data = order.AppendUint64(order.AppendUint64(data, rowBase), runBase)
	for chunk := range slices.Chunk(rows, runRows) {
		var hash uint64
		for _, row := range chunk {
			hash = mulAdd(hash, runBase, hashText([]byte(row), rowBase))
		}
		data = order.AppendUint64(data, hash)
	}
	return data
}

func TestResumedRowsEqualTheResult(t *testing.T) {
	t.Parallel()
	random := env.Seeded(1)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	for range 1000 {
		distinct := []int{1, 2, 5, 1 << 30}[pick(4)]
		newRow := func() string { return fmt.Sprintf(`{"n":%d}`, pick(distinct)) }
		old := make([]string, 1+pick(100))
		for i := range old {
			old[i] = newRow()
		}
		current, edits, runRows := slices.Clone(old), pick(5), 1+pick(min(len(old), 8))
		for i := 0; i < edits && len(current) > 0; i++ {
			switch at, other := pick(len(current)), pick(len(current)); pick(4) {
			case 0:
				current = slices.Delete(current, min(at, other), max(at, other)+1)
			case 1:
				current = slices.Insert(current, at+pick(2), newRow())
			case 2:
				current[at] = newRow()
			default:
				current[at], current[other] = current[other], current[at]
			}
		}
		digests, err := ParseDigests(base64.RawURLEncoding.EncodeToString(encodeDigests(old, runRows)))
		if err != nil {
			t.Fatal(err)
		}
		changes, ok := digests.Diff(current)
		if got := Apply(slices.Clone(old), changes); !slices.Equal(got, current) {
			t.Fatalf("%v with %v gives %v, want %v", old, changes, got, current)
		}
		sent := 0
		for _, c := range changes {
			sent += len(c.Insert)
		}
		if ok != (sent < len(current)) || (edits == 0 || distinct > 5) && sent > 2*edits*runRows {
			t.Fatalf("%d edits of %v in runs of %d give %v, %v", edits, old, runRows, changes, ok)
		}
	}
}

func TestStoredDigestsMatchTheirRows(t *testing.T) {
	t.Parallel()
	var sample struct {
		Rows    []string
		Digests string
	}
	data, err := os.ReadFile("testdata/digests-v1.json")
	if err == nil {
		err = json.Unmarshal(data, &sample)
	}
	if err != nil {
		t.Fatal(err)
	}
	digests, err := ParseDigests(sample.Digests)
	if err != nil {
		t.Fatal(err)
	}
	if changes, ok := digests.Diff(sample.Rows); !ok || len(changes) > 0 {
		t.Errorf("got %v, %v, want no changes", changes, ok)
	}
}

func TestMalformedDigestsAreRefused(t *testing.T) {
	t.Parallel()
	encode, good := base64.RawURLEncoding.EncodeToString, encodeDigests([]string{"1", "2", "3"}, 2)
	with := func(at int, b byte) string { return encode(slices.Replace(slices.Clone(good), at, at+1, b)) }
	for text, want := range map[string]string{
		encode(encodeDigests(make([]string, maxRuns+1), 1)): "the limit is 2759",

		"a+b/":                     "base64url",
		encode(good[:20]):          "no header",
		encode(good[:len(good)-1]): "15 bytes",
		with(2, 0):                 "0 rows",
		with(4, 0):                 "runs of 0",
		with(5, 0x20):              "a base",
	} {
		if _, err := ParseDigests(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if digests, err := ParseDigests(with(0, digestsVersion+1)); digests != nil || err != nil {
		t.Errorf("a later version gives %v, %v", digests, err)
	}
}

func FuzzDigests(f *testing.F) {
	f.Add(encodeDigests([]string{"1", "2", "3"}, 2), `{"1":[0.10]} 1 2 3`)
	f.Fuzz(func(t *testing.T, data []byte, rows string) {
		digests, _ := ParseDigests(base64.RawURLEncoding.EncodeToString(data))
		if digests == nil {
			return
		}
		current := strings.Fields(rows)
		changes, _ := digests.Diff(current)
		if got := Apply(make([]string, digests.rows), changes); len(got) != len(current) {
			t.Errorf("%v gives %d rows, want %d", changes, len(got), len(current))
		}
	})
}
