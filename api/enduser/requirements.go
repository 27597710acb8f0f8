package enduser

import (
	"errors"

	"github.com/selvedge-db/selvedge/access/issuer"
)

// storedIssuer is the stored form of an issuer. A release before 0.4.0 would skip the members that it does not know, and
// accept too many tokens. So a definition with such members goes into Extended, and that release sees a placeholder without keys or
// roles. A version beside the definition would not do, because concurrent writes merge field by field.
type storedIssuer struct {
	issuer.Definition
	Extended *issuer.Definition `json:"extended,omitempty"`
}

func encodeIssuer(d issuer.Definition) string {
	if !d.IsExtended() {
		return jsonText(d)
	}
	return jsonText(storedIssuer{issuer.Definition{Issuer: "urn:selvedge:upgrade-needed", Audience: d.Audience, SubjectPrefix: d.SubjectPrefix}, &d})
}

func (s storedIssuer) definition() issuer.Definition {
	if s.Extended != nil {
		return *s.Extended
	}
	return s.Definition
}

// CheckDevIssuer refuses the issuer of `selvedge dev` at any other location, where a pulled project or a backup may bring it.
func (r *Registry) CheckDevIssuer(d issuer.Definition) error {
	if d.IsDev() && !r.cfg.Dev {
		return errors.New("the issuer of selvedge dev asks for no password, so only selvedge dev trusts it: set issuer to that of your identity provider")
	}
	return nil
}
