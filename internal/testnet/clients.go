package testnet

import (
	"net/http"

	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// PrepareForClients replaces Main in a package that tests the Go client or a program on top of it. http.DefaultTransport stays an
// *http.Transport, because only then does that client keep connections of its own and multiplex its calls.
func PrepareForClients() {
	waitlock.WaitOnChannels()
	transport := http.DefaultTransport.(*http.Transport)
	transport.DialContext = Dial                            // for its clones, which belong to one test each
	transport.RegisterProtocol("http", router{declining{}}) // which no clone inherits
}

// declining leaves a request to the transport at which it is registered.
type declining struct{}

func (declining) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, http.ErrSkipAltProtocol
}
