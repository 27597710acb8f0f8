package credential

import "github.com/selvedge-db/selvedge/access"

// Proof is the form in which a Device travels with a message. The receiver verifies a ticket or a token itself. Only the location of the
// connection has seen the TLS handshake and knows the authority, so it vouches for the holder of a certificate.
type Proof struct {
	Ticket, Token string
	Holder        access.CertificateHolder
}

// Proof returns nil for a nil Device. The receiver has no revocation lists, so a revoked certificate gives a proof that it refuses.
func (d *Device) Proof() *Proof {
	if d == nil {
		return nil
	}
	if d.certificate != nil && d.certificate.verify() != nil {
		return new(Proof)
	}
	return &d.proof
}

// Device returns the credential for one forwarded request, or nil for a nil Proof. The connection enforces the expiry.
func (p *Proof) Device() *Device {
	switch {
	case p == nil:
		return nil
	case p.Token != "":
		return &Device{Token: p.Token, proof: *p}
	case p.Holder.Scope != "":
		return &Device{identify: p.Holder.Identify, proof: *p}
	}
	if t := access.ParseDeviceTicket(p.Ticket); t != nil {
		return &Device{identify: t.Identify, proof: *p}
	}
	return rejectedDevice("the credential of the device is invalid or revoked")
}
