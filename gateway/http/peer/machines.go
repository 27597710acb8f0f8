package peer

import (
	"context"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
)

// Protocol names HTTP in package dispatch, and between machines.
const Protocol = "http"

// These headers are trusted only on a connection from another machine.
const (
	clientHeader   = "Selvedge-Machine-Client"
	hopsHeader     = "Selvedge-Machine-Hops"
	viaOwnerHeader = "Selvedge-Machine-Via-Owner"
	redirectHeader = "Selvedge-Machine-Redirect"
)

type redirectKey struct{}

// withRedirect marks a request whose attempt as a command has found the region that it needs, so that no machine runs and counts that
// attempt again. The region may be empty. Only a machine of 0.4.0 that has not heard all peers continues a command as HTTP.
func withRedirect(hr *http.Request, region string) *http.Request {
	if region == "" {
		return hr
	}
	return hr.WithContext(context.WithValue(hr.Context(), redirectKey{}, region))
}

// RedirectOf returns the region of withRedirect, or "".
func RedirectOf(ctx context.Context) string {
	region, _ := ctx.Value(redirectKey{}).(string)
	return region
}

// ToMachine lets another machine answer a request. After an error no reply has been written.
func ToMachine(w http.ResponseWriter, hr *http.Request, to dispatch.Destination, hops int, patience Patience) error {
	headers := machineHeaders(hr.RemoteAddr, to, hops)
	headers[redirectHeader] = nil // a client must not set it
	if region := RedirectOf(hr.Context()); region != "" {
		headers.Set(redirectHeader, region)
	}
	return proxyOf(to.Peer).Forward(w, hr, headers, patience)
}

func proxyOf(p dispatch.Peer) *Proxy {
	return p.Pool(Protocol, func(dial dispatch.Dialer) dispatch.Pool { return NewProxy(dial) }).(*Proxy)
}

func machineHeaders(client string, to dispatch.Destination, hops int) http.Header {
	return http.Header{clientHeader: {client}, hopsHeader: {strconv.Itoa(hops + 1)}, viaOwnerHeader: {strconv.FormatBool(to.ViaOwner)}}
}

// FromMachine restores the request that another machine has passed to ToMachine.
func FromMachine(hr *http.Request) (_ *http.Request, hops int) {
	hops, _ = strconv.Atoi(hr.Header.Get(hopsHeader))
	hr.RemoteAddr = hr.Header.Get(clientHeader)
	if hr.Header.Get(viaOwnerHeader) == "true" {
		hr = hr.WithContext(api.ViaOwner(hr.Context()))
	}
	hr = withRedirect(hr, hr.Header.Get(redirectHeader))
	for _, name := range []string{hopsHeader, clientHeader, viaOwnerHeader, redirectHeader} {
		hr.Header.Del(name)
	}
	return hr, hops
}
