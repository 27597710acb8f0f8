package exec_test

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/rows"
)

// people generates the documents of bench/peers/joblib.sh while they are read, so that they take no memory.
type people struct {
	rows.Snapshot
	count int
}

func (p people) Count(*rows.Collection) (int64, error) { return int64(p.count), nil }

func (p people) Split(_ *rows.Collection, parts int) (cuts [][]byte, _ error) {
	for i := 1; i < parts; i++ {
		cuts = append(cuts, fmt.Appendf(nil, "%09d", i*p.count/parts))
	}
	return cuts, nil
}

func (p people) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	from, _ := strconv.Atoi(string(b.Lower)) // 0 without a bound
	to, _ := strconv.Atoi(string(b.Upper))
	text := []byte(`{"email":"userEEEEEEEEE@example.com","team":"tTTT","text":"` + strings.Repeat("x", 499) + `","visits":1000000}`)
	return &peopleCursor{next: from, end: cmp.Or(to, p.count), row: rows.Row{Collection: c, Key: make([]byte, 9), Text: text},
		email: text[bytes.IndexByte(text, 'E'):][:9], team: text[bytes.IndexByte(text, 'T'):][:3]}, nil
}

type peopleCursor struct {
	next, end   int
	row         rows.Row
	email, team []byte // their digits in row.Text
}

func putDigits(to []byte, n int) {
	for i := len(to) - 1; i >= 0; i-- {
		to[i], n = byte('0'+n%10), n/10
	}
}

func (c *peopleCursor) Next() bool {
	putDigits(c.row.Key, c.next)
	putDigits(c.email, c.next*61803389%100000007)
	putDigits(c.team, c.next)
	c.next++
	return c.next <= c.end
}

func (c *peopleCursor) Row() *rows.Row { return &c.row }
func (*peopleCursor) Err() error       { return nil }
func (*peopleCursor) Close() error     { return nil }

// benchmarkJob runs a query over b.N documents, so choose their number, as in -benchtime 2000000x.
func benchmarkJob(b *testing.B, text string, memory int64) {
	for _, workers := range []int{1, 2} {
		b.Run(fmt.Sprint("workers=", workers), func(b *testing.B) {
			s := people{snapshot(b, documents(b, 1)), b.N}
			r := compiled(b, s, text, true).Start(exec.Config{Snapshot: s, Memory: memory, Workers: workers,
				Spill: spill.Config{Folder: &spool.Folder{Path: b.TempDir()}, Quota: 32 << 30}})
			defer r.Close()
			if got, _, err := r.Values(b.Context(), 2); err != nil || len(got) != 1 {
				b.Fatal(got, err)
			}
			b.ReportMetric(float64(r.Spilled().Total())/float64(b.N), "spilled-B/op")
		})
	}
}

func BenchmarkSpilledGroup(b *testing.B) {
	benchmarkJob(b, "FOR p IN c COLLECT t = p.team, e = p.email WITH COUNT INTO n COLLECT AGGREGATE total = SUM(n) RETURN total", 64<<20)
}

func BenchmarkSpilledSort(b *testing.B) {
	benchmarkJob(b, "FOR p IN c SORT p.team, p.email LIMIT 0, 1000000000 FILTER p._key == '000000000' RETURN p", 256<<20)
}
