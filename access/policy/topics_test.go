package policy_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
)

// deviceRights returns the rights of an MQTT client in a fabric where every name is a stream.
func deviceRights(t *testing.T, role, attributes string) *policy.Rights {
	t.Helper()
	r, err := policy.ParseRole(mustParse(t, role))
	if err != nil {
		t.Fatal(err)
	}
	made, err := policy.Make([]policy.Role{r}, mustParse(t, attributes))
	if err != nil {
		t.Fatal(err)
	}
	return made.WithTopics("mqtt", func(string) policy.Right { return policy.Read | policy.Write })
}

func TestPatternsCoverFilters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, device, covered, refused string }{
		{"v/@device/#", `"a"`, "v/a v/a/ v/a/x v/a/x/y v/a/+ v/a/#", "v v/ v/b v/ab v/b/a v/+ v/+/x v/# # +/a/x w/a /v/a v/@device/x"},
		{"v/+/@device", `"a"`, "v/x/a v/+/a v//a", "v/x v/x/a/ v/x/a/# v/# v/x/+ v/x/y/a"},
		{"v/+", `"a"`, "v/x v/+ v/", "v v/# v/x/#"},
		{"#", `"a"`, "# + v/x /", "$SYS/x"},
		{"+/x", `"a"`, "v/x +/x", "$SYS/x"},
		{"v/@device/#", `17`, "v/17/x", "v/1/x v/17.0/x"},
		{"v/@device/#", `["a", 2, "+", "c/d", ["e"]]`, "v/a/x v/2/x", "v/+/x v/b/x v/c/d v/e/x"},
		{"v/@device/#", `"+"`, "", "v/+/x v/a/x"},
		{"v/@device/#", `"#"`, "", "v/# v/a/x"},
		{"v/@device/#", `"a/b"`, "", "v/a/b v/a/b/x v/a/x"},
		{"v/@device/#", `""`, "", "v//x v/ v/a/x"},
		{"v/@device/#", `"@other"`, "v/@other/x", "v/b/x"},
		{"v/@device/#", `null`, "", "v/null/x v//x"},
		{"v/@device/#", `true`, "", "v/true/x"},
		{"v/@missing/#", `"a"`, "", "v/a/x v//x v/@missing/x"},
	} {
		r := deviceRights(t, `{"topics":{"`+c.pattern+`":["subscribe"]}}`, `{"other":"b","device":`+c.device+`}`)
		for want, filters := range map[bool]string{true: c.covered, false: c.refused} {
			for _, filter := range strings.Fields(filters) {
				if r.MaySubscribe("mqtt", filter) != want || r.MayPublish("mqtt", filter) {
					t.Errorf("%s with %s: %s: want subscribing %t and no publishing", c.pattern, c.device, filter, want)
				}
			}
		}
	}
}

func TestPatternsAddToTheRightsOfStreams(t *testing.T) {
	t.Parallel()
	const role = `{"collections":{"news":["read"],"v":["read"]},"rows":{"v":"d.a == 1"},"topics":{"v/@device/#":["publish"],"news/@device":["publish"]}}`
	r := deviceRights(t, role, `{"device":"a"}`)
	for what, ok := range map[string]bool{
		"it publishes its own topics":               r.MayPublish("v", "v/a/x") && r.MayPublish("news", "news/a"),
		"it publishes no others":                    !r.MayPublish("v", "v/b/x") && !r.MayPublish("news", "news/b"),
		"it keeps its right to a whole stream":      r.MaySubscribe("news", "news/#") && r.Collection("news").Right() == policy.Read|policy.Write,
		"a condition on rows still limits reading":  r.RestrictsMessages("v", policy.Read) && !r.Collection("v").SeesAll(),
		"other streams stay hidden":                 r.Collection("w").Right() == 0,
		"patterns give nothing outside MQTT":        rights(t, `{"topics":{"#":["publish","subscribe"]}}`).Collection("mqtt").Right() == 0,
		"another attribute changes the fingerprint": r.Fingerprint() != deviceRights(t, role, `{"device":"b"}`).Fingerprint(),
		"an unused attribute does not":              r.Fingerprint() == deviceRights(t, role, `{"device":"a","x":1}`).Fingerprint(),
	} {
		if !ok {
			t.Errorf("want: %s", what)
		}
	}
}

func TestMistakesInPatterns(t *testing.T) {
	t.Parallel()
	for role, want := range map[string]string{
		`{"topics":["a"]}`:                                     "an object such as",
		`{"topics":{"a/#/b":["publish"]}}`:                     "last level",
		`{"topics":{"a/b+":["publish"]}}`:                      "whole levels",
		`{"topics":{"a/@":["publish"]}}`:                       "name of an attribute",
		`{"topics":{"$share/g/a":["subscribe"]}}`:              "leave out $share",
		`{"topics":{"a":["read"]}}`:                            "not a valid right",
		`{"topics":{"a":[]}}`:                                  "can only grant",
		`{"topics":{"a/car-@device":["publish"]}}`:             "only a whole level",
		`{"fabric":["read"],"topics":{"a/@d":["subscribe"]}}`:  "restricts nothing",
		`{"fabric":["write"],"topics":{"a/@d":["subscribe"]}}`: "",
	} {
		var got string
		if r, err := policy.ParseRole(mustParse(t, role)); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(r.Review(policy.Catalog{TopicsStream: "mqtt"}).Warnings, "; ")
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", role, got, want)
		}
	}
}
