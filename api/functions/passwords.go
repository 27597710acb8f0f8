package functions

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// servePasswords serves passwords.hash(password) and passwords.verify(password, hash). The tenant pays for the hashing, but not for
// the wait before it.
func (h *functionHost) servePasswords(method string, args []value.Value) ([]byte, error) {
	passwords, meter, password := api.FunctionPasswordsOf(h.service), h.call.Work(), args[0].Str()
	if method == "passwords.hash" {
		paused := meter.Pause()
		hash, work, err := passwords.Hash(h.ctx, h.call.Tenant, password)
		meter.Resume(h.ctx, paused, work)
		return value.AppendJSON(nil, value.String(hash)), err
	}
	hash := ""
	if kind := args[1].Kind(); kind == value.KindString {
		hash = args[1].Str()
	} else if kind != value.KindNull {
		return nil, api.Fail(api.BadParameter, "passwords.verify: hash is %s, want the result of passwords.hash, or null", kind)
	}
	paused := meter.Pause()
	matches, work, err := passwords.Verify(h.ctx, h.call.Tenant, password, hash)
	meter.Resume(h.ctx, paused, work)
	return value.AppendJSON(nil, value.Bool(matches)), err
}
