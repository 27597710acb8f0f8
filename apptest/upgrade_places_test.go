package apptest

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// Full-text search handles punctuation, case and non-Latin scripts in the store of a released version, both during and after
// the rebuild of its indexes.
func TestUpgradeFindsWords(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		for _, ready := range []bool{false, true} {
			if ready {
				until(t, "the words of articles", func() string { return indexInUse(t, fra, `FOR d IN FULLTEXT(articles, "text", "article") RETURN d`) })
			}
			for query, want := range map[string]string{
				"T-shirt": `["shirt"]`, "e-mail": `["shirt"]`, "AT&T": `["shirt"]`, "a quick fox": `["fox"]`, "a": `[]`, "prefix:data": `["plain"]`,
				"東京": `["tokyo"]`, "住む": `["tokyo"]`, "大阪": `[]`, "σίσυφος": `["myth"]`, "ΣΊΣΥΦΟΣ,stone": `["myth"]`,
			} {
				if got := rowsOf(t, fra, `FOR d IN FULLTEXT(articles, "text", "`+query+`") RETURN d._key`); got != want {
					t.Errorf("index in use %v: %s finds %s, want %s", ready, query, got, want)
				}
				if got := rowsOf(t, fra, `RETURN FULLTEXT(articles, "text", "`+query+`", 0)[*]._key`); got != "["+want+"]" {
					t.Errorf("index in use %v: %s finds %s with a limit of 0, want %s", ready, query, got, want)
				}
			}
		}
		if got := rowsOf(t, fra, `RETURN [UPPER("straße"), LOWER("ΣΊΣΥΦΟΣ")]`); got != `[["STRASSE","σίσυφος"]]` {
			t.Errorf("capital and small letters: %s", got)
		}
		_, err := fra.Insert(t.Context(), "articles", json.RawMessage(`{"_key":"new","text":"R&D, ไทย"}`), client.WriteOptions{})
		must(t, err)
		if got := rowsOf(t, fra, `RETURN [FULLTEXT(articles, "text", "r&d")[*]._key, FULLTEXT(articles, "text", "ไท")[*]._key]`); got != `[[["new"],["new"]]]` {
			t.Errorf("a new article: %s", got)
		}
	})
}

// Polygons contain their corners and may span the globe, both before and after the geo indexes of a released version are rebuilt.
func TestUpgradeFindsPlaces(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	eachSample(t, func(t *testing.T, fra *client.Client) {
		for _, ready := range []bool{false, true} {
			if ready {
				until(t, "the index on shape", func() string {
					return indexInUse(t, fra, `FOR d IN places FILTER GEO_INTERSECTS(d.shape, [10, 10]) RETURN d`)
				})
				until(t, "the index on lat and lon", func() string {
					return indexInUse(t, fra, `FOR d IN places FILTER GEO_CONTAINS(GEO_POLYGON([[0, 0], [1, 0], [1, 1]]), [d.lon, d.lat]) RETURN d`)
				})
			}
			for text, want := range map[string]string{
				`FILTER GEO_INTERSECTS(d.shape, [10, 10])`:                          `["corner","square"]`,
				`FILTER GEO_INTERSECTS(d.shape, [0, 0])`:                            `["square"]`,
				`FILTER GEO_INTERSECTS([0, 10], d.shape)`:                           `["square"]`,
				`FILTER GEO_CONTAINS(d.shape, [10, 0])`:                             `["square"]`,
				`FILTER GEO_CONTAINS(d.shape, [100, -15])`:                          `["band"]`,
				`FILTER GEO_INTERSECTS(d.shape, [-180, -20])`:                       `["band"]`,
				`FILTER GEO_CONTAINS(square, d.shape)`:                              `["corner","inside","square"]`,
				`FILTER GEO_CONTAINS(square, [d.lon, d.lat])`:                       `["corner","inside"]`,
				`FILTER GEO_INTERSECTS(band, d.shape)`:                              `["band","south"]`,
				`FILTER GEO_CONTAINS(band, [d.lon, d.lat])`:                         `["south"]`,
				`FILTER d.lat != null AND DISTANCE(d.lat, d.lon, 10, 10) < 1000000`: `["corner","inside"]`,
				`FILTER GEO_DISTANCE(d.shape, [100, -15]) == 0 && d.lat`:            `["south"]`,
			} {
				query := `LET square = GEO_POLYGON([[0, 0], [0, 10], [10, 10], [10, 0]])
					LET band = GEO_POLYGON([[-180, -20], [180, -20], [180, -10], [-180, -10]])
					FOR d IN places ` + text + ` SORT d._key RETURN d._key`
				if got := rowsOf(t, fra, query); got != want {
					t.Errorf("index in use %v: %s gives %s, want %s", ready, text, got, want)
				}
			}
			if got := rowsOf(t, fra, `RETURN [WITHIN_RECTANGLE(places, -20, -180, -10, 180)[*]._key, NEAR(places, 9, 9, 2)[*]._key]`); got != `[[["south"],["corner","inside"]]]` {
				t.Errorf("index in use %v: in a rectangle around the globe, and near a corner: %s", ready, got)
			}
		}
	})
}
