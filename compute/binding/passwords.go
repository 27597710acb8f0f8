package binding

var hashPassword = Method{Object: "passwords", Name: "hash", Params: []Parameter{stringParam("password")}, Returns: "string", ReadOnly: true,
	Doc:     "Gives the text to store for a password of 1 to 1024 bytes. It contains a random salt and the costs.",
	Example: "passwords.hash('correct horse').split('$')[1]", Result: `"argon2id"`}

var verifyPassword = Method{Object: "passwords", Name: "verify", Returns: "boolean", ReadOnly: true,
	Params:  []Parameter{stringParam("password"), {Name: "hash", Type: "string | null | undefined"}},
	Doc:     "Returns whether a password matches a hash. Without a hash it returns false after the same work, so the time does not reveal a missing account. It also takes the argon2id hashes of other libraries, up to 64 MiB with 4 passes.",
	Example: "[passwords.verify('correct horse', passwords.hash('correct horse')), passwords.verify('correct horse', null)]", Result: `[true, false]`}
