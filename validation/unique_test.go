package validation_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestUniqueItems(t *testing.T) {
	t.Parallel()
	var vectors []string // so many that a pairwise comparison would take minutes
	signs := strings.NewReplacer("0", "-1,", "1", "1,")
	for i := range 20_000 {
		vectors = append(vectors, "["+signs.Replace(fmt.Sprintf("%015b", i))+"1]")
	}
	for items, want := range map[string]string{
		strings.Join(vectors, ",") + "," + vectors[7]: "at /n: items at 7 and 20,000 are equal",
		`1,-1,"1",[1],{"1":1},true,false,null,[],{}`:  "",
		`9007199254740992,9007199254740993`:           "",
		`{"a":1,"b":[2]},{"b":[2.0],"a":1}`:           "0 and 1",
		`0,-0`:                                        "0 and 1",
		`0.10,1e-1`:                                   "0 and 1",
		`1e21,1000000000000000000000`:                 "0 and 1",
	} {
		wantCheck(t, `{"properties":{"n":{"uniqueItems":true}}}`, `{"n":[`+items+`]}`, want)
	}
	wantCheck(t, `{"$schema":"http://json-schema.org/draft-04/schema#","properties":{"n":{"not":{"uniqueItems":true}}}}`, `{"n":[1,1]}`, "")
}
