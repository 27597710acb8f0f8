package election

import (
	"encoding/json"
	"testing"
)

// The replies are samples of the wire format.
func TestDecide(t *testing.T) {
	t.Parallel()
	own, voters := Report{Location: "lon", Copy: Copy{Logs: []Log{{Origin: 1, Head: 5}, {Origin: 2, Head: 2}}}}, []string{"fra", "lon"}
	for text, want := range map[string]Outcome{
		`[]`: Undecided,
		`[{"fabric":"f","location":"fra","address":"fra:1","searching":true,"logs":[{"origin":1,"head":"4"}]}]`: Continue,
		`[{"location":"fra"},{"location":"nyc","logs":[{"origin":1,"head":"5"},{"origin":2,"head":"2"}]}]`:      Continue,
		`[{"location":"fra"},{"location":"nyc","logs":[{"origin":1,"head":"5"},{"origin":2,"head":"3"}]}]`:      Join,
		`[{"location":"fra","logs":[{"origin":1,"head":"5"},{"origin":2,"head":"2"}]}]`:                         Join,
		`[{"location":"fra","logs":[{"origin":1,"head":"3","closed":true},{"origin":2,"head":"4"}]}]`:           Join,
		`[{"location":"fra","epoch":1,"logs":[{"origin":1,"head":"3"}]}]`:                                       Join,
		`[{"location":"fra","epoch":1,"dropped":true,"logs":[{"origin":1,"head":"9"}]}]`:                        Continue,
		`[{"location":"nyc","member":true}]`:                                                                    Join,
		`[{"location":"fra","pending":true}]`:                                                                   Undecided,
		`[{"location":"fra","pollers":{"nyc":"nyc:1"}}]`:                                                        Undecided,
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

func TestMembersOfAllBackups(t *testing.T) {
	t.Parallel()
	var reports []Report
	if err := json.Unmarshal([]byte(`[{"logs":[{"origin":1,"location":"fra","closed":true}]},
		{"logs":[{"origin":1,"location":"fra"},{"origin":2,"location":"nyc","address":"nyc:1","joined":"3"}]}]`), &reports); err != nil {
		t.Fatal(err)
	}
	if got := Members(reports); len(got) != 1 || got["nyc"] != "nyc:1" {
		t.Errorf("got %v, want nyc", got)
	}
}
