package session

import (
	"reflect"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
)

func plainToken(all []section) string { return string(appendToken(nil, plainVersion, all)) }

func packedToken(all []section) string { return string(appendToken(nil, packedVersion, all)) }

// A session token has a section for each fabric, with the version vector that the client has seen: one row for each origin (replica id).
func TestSessionRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var all []section
		for i := range rapid.IntRange(0, maxFabrics).Draw(t, "fabrics") {
			s := section{fabric: uint64(i)}
			for range rapid.IntRange(0, 20).Draw(t, "rows") {
				s.rows.Raise(clock.Origin(rapid.Uint32Min(1).Draw(t, "origin")), clock.Time(rapid.Uint64Min(1).Draw(t, "time")))
			}
			all = append(all, s)
		}
		encode := plainToken
		if rapid.Bool().Draw(t, "packed") {
			encode = packedToken
		}
		got, err := parse(encode(all))
		if err != nil {
			t.Fatalf("%v: %v", all, err)
		}
		if len(got) != len(all) {
			t.Fatalf("%d sections of %d", len(got), len(all))
		}
		for i := range all {
			if got[i].fabric != all[i].fabric || !got[i].rows.Equal(all[i].rows) {
				t.Fatalf("section %d: %v, want %v", i, got[i], all[i])
			}
		}
	})
}

// TestTokensOfBothVersionsStayReadable has a sample of each version.
func TestTokensOfBothVersionsStayReadable(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]clock.Vector{
		"AQEAAAAAAAAABwEBAg":                   {{Origin: 1, Time: 2}},
		"AgEAAAAAAAAABwIAAAEAAAAAAAGBgIAQAggA": {{Origin: 1, Time: 2}, {Origin: 9, Time: 1 << 40}},
	} {
		if got, err := parse(text); err != nil || !reflect.DeepEqual(got, []section{{7, want}}) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

// TestTokensOfManyLocations bounds the size of a token with timestamps from the last second, from 75 and from 300 locations.
func TestTokensOfManyLocations(t *testing.T) {
	t.Parallel()
	const now = 1_780_000_000_000
	for step, maxLength := range map[int]int{4: 400, 1: 1300} {
		var rows clock.Vector
		for o := 1; o <= 300; o += step {
			rows.Raise(clock.Origin(o), clock.TimeOf(now-int64(o*3)))
		}
		text := Token("demo", "shop", rows)
		got, err := parse(text)
		if err != nil || len(got) != 1 || !got[0].rows.Equal(rows) || len(text) > maxLength {
			t.Errorf("%d rows take %d characters, at most %d wanted, and come back as %v, %v", len(rows), len(text), maxLength, got, err)
		}
	}
}

// TestTokenCoversRowsBeyondSectionLimit encodes more rows than fit in a section. The token must keep each row or cover it by the floor,
// one timestamp that stands for all dropped rows.
func TestTokenCoversRowsBeyondSectionLimit(t *testing.T) {
	t.Parallel()
	for version, limit := range map[byte]int{plainVersion: maxPlainRows, packedVersion: maxPackedRows} {
		var rows clock.Vector
		for o := 1; o <= limit+10; o++ {
			rows.Raise(clock.Origin(o), clock.TimeOf(int64(1_800_000_000_000+o*7%1000)))
		}
		all, err := parse(string(appendToken(nil, version, []section{{1, slices.Clone(rows)}})))
		if err != nil {
			t.Fatal(err)
		}
		own, others := split(all, 1)
		if len(others) != 1 || len(own) < limit-2 {
			t.Fatalf("version %d: %d rows, and the other sections %v", version, len(own), others)
		}
		for _, r := range rows {
			if max(own.At(r.Origin), others[0].rows.At(floorOrigin)) < r.Time {
				t.Errorf("version %d has lost %v", version, r)
			}
		}
	}
}

// TestTokenCoversFabricsInOverflow writes to many fabrics in turn. The token covers each write, by its row or by the floor, and stays short.
func TestTokenCoversFabricsInOverflow(t *testing.T) {
	t.Parallel()
	const fabrics = 3 * maxOverflowRows
	hash := func(i int) uint64 { return fabricHash("demo", strconv.Itoa(i)) }
	row := func(i int) clock.Row {
		return clock.Row{Origin: clock.Origin(1 + i%3), Time: clock.TimeOf(int64(1_800_000_000_000 + i))}
	}
	var all []section
	for i := range fabrics {
		_, others := split(all, hash(i))
		text := plainToken(append(others, section{hash(i), clock.VectorOf(row(i))}))
		var err error
		if all, err = parse(text); err != nil || len(text) > 1500 {
			t.Fatalf("a token of %d characters: %v", len(text), err)
		}
	}
	for i := range fabrics {
		own, others := split(all, hash(i))
		exact := slices.Equal(own, clock.VectorOf(row(i)))
		if floor := others[len(others)-1].rows.At(floorOrigin); !exact && (i >= fabrics-maxOverflowRows || floor < row(i).Time) {
			t.Errorf("fabric %d has the rows %v and the floor %v, want %v", i, own, floor, row(i))
		}
	}
}

func FuzzSession(f *testing.F) {
	f.Add("")
	f.Add(plainToken([]section{{fabric: 7, rows: clock.VectorOf(clock.Row{Origin: 1, Time: 2})}}))
	f.Add(packedToken([]section{{fabric: 7, rows: clock.VectorOf(clock.Row{Origin: 1, Time: 2}, clock.Row{Origin: 9, Time: 1 << 40})}}))
	f.Add("AQEAAAAAAAAAAAE")
	f.Fuzz(func(t *testing.T, text string) {
		all, err := parse(text)
		if err != nil {
			if errcode.From(err).Code != errcode.BadParameter {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		again, err := parse(packedToken(all))
		if err != nil || !reflect.DeepEqual(all, again) {
			t.Errorf("%q: %v, then %v (%v)", text, all, again, err)
		}
	})
}
