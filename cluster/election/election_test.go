package election

import (
	"encoding/json"
	"testing"
)

// The replies are samples of the wire format.
func TestDecide(t *testing.T) {
	t.Parallel()
	own, voters := Report{Location: "lon", Newest: 5}, []string{"fra", "lon"}
	for text, want := range map[string]Outcome{
		`[]`: Undecided,
		`[{"fabric":"f","location":"fra","address":"fra:1","newest":"4"}]`:  Continue,
		`[{"location":"fra","newest":"0"},{"location":"nyc","newest":"5"}]`: Continue,
		`[{"location":"fra","newest":"5"}]`:                                 Join,
		`[{"location":"fra","newest":"4"},{"location":"nyc","newest":"6"}]`: Join,
		`[{"location":"nyc","member":true}]`:                                Join,
		`[{"location":"fra","newest":"4","pollers":{"nyc":"nyc:1"}}]`:       Undecided,
	} {
		var replies []Report
		if err := json.Unmarshal([]byte(text), &replies); err != nil {
			t.Fatal(err)
		}
		if got, _ := Decide(own, voters, replies); got != want {
			t.Errorf("%s: got %d, want %d", text, got, want)
		}
	}
	if got, _ := Decide(Report{Location: "lon"}, voters, []Report{{Location: "fra"}}); got != Lost {
		t.Errorf("without any copy: %d", got)
	}
}

func TestUnmerged(t *testing.T) {
	t.Parallel()
	var reports []Report
	if err := json.Unmarshal([]byte(`[{"location":"fra","logs":[{"Origin":1,"Time":9},{"Origin":2,"Time":4}]},
		{"location":"lon","logs":[{"Origin":2,"Time":5}]},{"location":"nyc","logs":[{"Origin":2,"Time":4}]},{"location":"par"}]`), &reports); err != nil {
		t.Fatal(err)
	}
	if got := Unmerged(reports[0], reports[1:]); len(got) != 1 || got[0] != "lon" {
		t.Errorf("got %v, want lon", got)
	}
}
