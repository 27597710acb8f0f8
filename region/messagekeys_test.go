package region

import "testing"

func TestSubjectOfMessage(t *testing.T) {
	t.Parallel()
	ana := (&Placement{ShardBy: KeyField, Shards: 2}).WholeKeys("ana")[0]
	home, other := ana[:5], map[string]string{"s1of2": "s2of2", "s2of2": "s1of2"}[ana[:5]]
	for _, c := range []struct{ shard, key, payload, want string }{
		{home, "ana", "", ana},
		{home, "ana/phone", "", ana},
		{home, ana + ":1", "", ana},
		{other, "ana/phone", "", Alias(other, RecordKey(ana))},
		{other, ana + "/phone", "", Alias(other, RecordKey(ana))},
		{home, "ana", `{"user":"` + other + `:ana"}`, Alias(home, RecordKey(other+":ana"))},
		{home, "ana", `{"friend":"` + other + `:bea"}`, ana},
		{home, "", "", ""},
		{home, "/x", `{"a":"of2"}`, ""},
		{"eu", "ana", "", ""},
		{"s1of0", "ana", "", ""},
	} {
		if got := SubjectOfMessage(c.shard, c.key, []byte(c.payload)); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
