package docs_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestDevicesGuide runs the commands of guides/devices.md, with the Mosquitto clients and OpenSSL.
func TestDevicesGuide(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"mosquitto_pub", "mosquitto_sub", "openssl"} {
		if _, err := exec.LookPath(program); err != nil && os.Getenv("CI") != "" {
			t.Fatal(err)
		} else if err != nil {
			t.Logf("nothing is tested: %v", err)
			return
		}
	}
	s := newStory(t, 4)
	for _, b := range blocks(t, "guides/devices.md") {
		switch b.kind {
		case "sh server":
			s.serve(t, strings.Fields(b.text))
		case "sh":
			b.text = strings.ReplaceAll(b.text, "localhost:8401", "localhost:8402") // story.config gives each location two ports
			s.script(t, b)
		default:
			s.config(t, b)
		}
	}
	s.enough(t, 25, 8) // at least 25 commands and 8 checks must have run
}
