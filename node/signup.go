package node

import (
	"errors"
	"net"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/signup"
)

// SignUpConfig lets people create their own tenants. Sign-up is disabled without a mail server.
type SignUpConfig struct {
	SMTP, User, Password string
	From                 string
	Plan                 string
	Domains              []string
}

func signUpKeys() []ConfigKey {
	return []ConfigKey{
		{"sign-up.smtp", "text", "", "Mail server, HOST:PORT, that sends users a link to [create a tenant](../operate/tenants.md#sign-up). Without it sign-up is off.",
			func(c *Config) any { return &c.SignUp.SMTP }},
		{"sign-up.user", "text", "", "User name for the mail server, if it requires authentication.",
			func(c *Config) any { return &c.SignUp.User }},
		{"sign-up.password", "text", "", "Password of that user. It is sent only over TLS.",
			func(c *Config) any { return &c.SignUp.Password }},
		{"sign-up.from", "text", "", "E-mail address of the sender.",
			func(c *Config) any { return &c.SignUp.From }},
		{"sign-up.plan", "text", "free", "Plan for new tenants. The log has a warning at the start when there is no such plan.",
			func(c *Config) any { return &c.SignUp.Plan }},
		{"sign-up.domains", "list", "", "Domains of the e-mail addresses that may sign up. Without it any domain is allowed.",
			func(c *Config) any { return &c.SignUp.Domains }},
	}
}

// validateSignUp checks the sign-up settings. say records a problem if its first argument is true.
func (c Config) validateSignUp(say sayer) {
	s := c.SignUp
	if s.SMTP == "" {
		say(s.From != "" || s.User != "" || s.Password != "" || len(s.Domains) > 0, "sign-up.smtp: missing: the mail server, HOST:PORT")
		return
	}
	host, port, err := net.SplitHostPort(s.SMTP)
	say(err != nil || host == "" || port == "", "sign-up.smtp: %q: want HOST:PORT", s.SMTP)
	say(!signup.LooksLikeEmail(s.From), "sign-up.from: %q: want the e-mail address of the sender", s.From)
	say(s.Password != "" && s.User == "", "sign-up.user: missing: required with sign-up.password")
	say(c.HTTP.URL == "", "http.url: missing: the e-mails link to it (sign-up)")
}

// signUp returns the service's sign-up settings, or nil if sign-up is disabled.
func (c Config) signUp(n *Node) *api.SignUp {
	s := c.SignUp
	if s.SMTP == "" {
		return nil
	}
	console := strings.TrimRight(n.web.url, "/") + "/console/planet"
	return &api.SignUp{Plan: s.Plan, Page: console + "#sign-up=", Mail: signup.Config{Server: s.SMTP, User: s.User, Password: s.Password, From: s.From,
		Domains: s.Domains, SignInURL: console, Env: n.env, Log: n.log}}
}

// maxPlansInWarning bounds the plans that a warning lists.
const maxPlansInWarning = 20

// checkSignUp warns if the sign-up plan does not exist. It does not stop the start, because
// a plan (a set of limits for tenants) can only be created at a running location.
func checkSignUp(n *Node) {
	s := n.cfg.SignUp
	if s.SMTP == "" {
		return
	}
	plans := access.PlansOf(n.access)
	_, err := plans.CanonicalName(s.Plan)
	if err == nil {
		return
	}
	var names []string
	all, failed := plans.List()
	for _, plan := range all[:min(len(all), maxPlansInWarning)] {
		names = append(names, plan.Name)
	}
	n.log.Warn("sign-up.plan cannot be used, so nobody can sign up: create the plan or name another one", "error", errors.Join(err, failed), "plans", strings.Join(names, ", "))
}
