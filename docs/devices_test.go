package docs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestDevicesGuide runs the commands of streams/devices.md, with the Mosquitto clients and OpenSSL.
func TestDevicesGuide(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for _, program := range []string{"mosquitto_pub", "mosquitto_sub", "openssl"} {
		testprogram.Path(t, program)
	}
	s := newStory(t, 4)
	for _, b := range blocks(t, "streams/devices.md") {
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
