package lint

import (
	"go/ast"
)

// skipsAuthorisation reports whether name is a function of package api that trusts its caller and checks no permissions.
func skipsAuthorisation(name string) bool {
	switch name {
	case "Begin", "Access", "Planet", "EndUserRegistry", "LoadRights", "RunAs", "RunTx", "Tx", "ForRunners", "RunnerEnv", "CallEnv",
		"PublishUnchecked", "DescribeGlobal", "RemoveGlobal", "ForgetTenant", "SinkQuery", "RunSinkQuery", "SignUpMailer", "LimitsOf", "CheckGrowth",
		"Synchronize", "CheckSecrets", "ContinuationsOf":
		return true
	}
	return false
}

// checkRequestPath keeps the protocol front ends under gateway/ from bypassing api.Service.Do and Open, which authorise, meter and
// audit a request. The functions and fields that it reports are meant for trusted code, such as the operation handlers ("verbs")
// that run after those checks. It matches by name alone, without type information.
func checkRequestPath(t *Tree) (out []Finding) {
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Test || !under(p.Path, "gateway") {
				continue
			}
			ast.Inspect(f.AST, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && (s.Sel.Name == "Compute" || s.Sel.Name == "Exports" || s.Sel.Name == "InFunction") {
					out = append(out, Finding{"calls", t.place(s.Pos()), "the field " + s.Sel.Name + " is for verbs; use api.Service.Do or Open"})
				}
				call, ok := n.(*ast.CallExpr)
				if !ok {
					return true
				}
				if s, ok := call.Fun.(*ast.SelectorExpr); ok && skipsAuthorisation(s.Sel.Name) {
					out = append(out, Finding{"calls", t.place(s.Pos()), s.Sel.Name + " skips authorisation and the audit log; use api.Service.Do or Open"})
				}
				return true
			})
		}
	}
	return out
}

// checkRoutingImports keeps routing out of the gateways, and protocols out of routing.
func checkRoutingImports(t *Tree) (out []Finding) {
	for _, p := range t.Packages {
		for _, target := range p.Imports {
			if advice := routingImportAdvice(p.Path, target); advice != "" {
				out = append(out, Finding{"imports", p.Path, "imports " + target + "; " + advice})
			}
		}
	}
	return out
}

// routingImportAdvice says what to do in place of an import, or returns "" if it is allowed.
func routingImportAdvice(folder, target string) string {
	switch {
	case folder == "gateway/http/peer", folder == "dispatch/dispatchtest": // HTTP between peers, and the client of a test suite
		return ""
	case under(folder, "gateway") && underAny(target, []string{Module + "/api/machineroute", Module + "/api/locationroute"}):
		return "a gateway does not route: use dispatch.Run or Session.Attach"
	case underAny(folder, []string{"dispatch", "api/machineroute"}) && under(target, "net/http"):
		return "routing serves every protocol: keep HTTP in gateway/http"
	case under(folder, "node/machine") && under(target, Module+"/gateway") && target != Module+"/gateway/listen":
		return "a machine knows no gateway: pass it in machine.Config"
	}
	return ""
}
