package client

import (
	"encoding/json"
	"strings"

	"github.com/selvedge-db/selvedge/internal/fastjson"
)

// decodeAnswer reads the JSON text of an answer into out.
func decodeAnswer(decoder *fastjson.Decoder, text []byte, out any) error {
	if items, ok := out.(*[]Item); ok {
		if parsed, ok := parseItemsFast(string(text)); ok {
			*items = parsed
			return nil
		}
	}
	return decoder.Unmarshal(text, out)
}

// parseItemsFast reads the answer of a bulk call in the compact form that the server writes. Items that have only _id, _key and _rev skip
// package encoding/json, which would take longer for them than the server takes to write the documents.
func parseItemsFast(text string) (items []Item, ok bool) {
	text, ok = strings.CutPrefix(text, "[")
	items = make([]Item, 0, strings.Count(text, `"_rev"`))
	for more := ok; more; text, more = strings.CutPrefix(text, ",") {
		var item Item
		if rest, metaOnly := cutMetaItem(text, &item.Meta); metaOnly {
			items, text = append(items, item), rest
			continue
		}
		var other Item
		decoder := json.NewDecoder(strings.NewReader(text))
		if decoder.Decode(&other) != nil {
			return nil, false
		}
		items, text = append(items, other), text[decoder.InputOffset():]
	}
	return items, ok && strings.TrimSpace(text) == "]"
}

// cutMetaItem parses a leading item that has only _id, _key and _rev, without escapes, and returns the text after it.
func cutMetaItem(text string, meta *Meta) (rest string, ok bool) {
	var values [3]string
	for i, prefix := range [...]string{`{"_id":"`, `,"_key":"`, `,"_rev":"`} {
		if text, ok = strings.CutPrefix(text, prefix); !ok {
			return "", false
		}
		if values[i], text, ok = strings.Cut(text, `"`); !ok || strings.IndexByte(values[i], '\\') >= 0 {
			return "", false
		}
	}
	meta.ID, meta.Key, meta.Rev = values[0], values[1], values[2]
	return strings.CutPrefix(text, "}")
}
