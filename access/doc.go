// Package access says who a caller is and what it may do: users with passwords, API keys, signed tokens and tickets of all
// tenants of a planet, and the roles of their fabrics. What roles mean is in package access/policy.
//
// # Shapes
//
// Everything is kept as documents of five collections in the planet's system
// fabric, so that it replicates and obeys causality like all other data:
//
//	_users    key "TENANT:USER"   tenant, user, email, displayName, active, extra, hash, creations; more in latewrites.go
//	_apikeys  key "TENANT:KEYID"  tenant, keyid, user, hash, active, createdAt, userCreation
//	_config   key "tokens"        secret (base64, 32 bytes; signs the JWTs)
//	_config   key "plan:NAME"     plan (its name), limits ({NAME: number})
//	_config   key "feature:withdrawals"  empty; see withdrawals.go
//	_config   key "role:…"        see roleedits.go; deployed roles are in the application's fabric (deployedroles.go)
//	_tenants  key "TENANT"        tenant, email, displayName, plan, active, createdAt, contact, metadata; not of the planet's own
//	_roles    key "TENANT:FABRIC:ROLE"  tenant, fabric, role (its name), rules (as package policy reads them)
//
// Users and keys may have more members, which limit them:
//
//	roles       {FABRIC: [ROLE, ...]}; there once roles were set, also when it is empty
//	grants      {FABRIC: {"database": LEVEL, "collection/NAME": LEVEL, "stream/NAME": LEVEL, "restql/NAME": LEVEL}};
//	            streamlevels.go has two more kinds for streams
//	attributes  {NAME: VALUE}, for the conditions of roles and for queries
//	billing     LEVEL; it limits nothing here
//	assigned:…  {fabric, creations, pointer}, also in roles: the fabric that a write was meant for; see lateassignments.go
//	version:…   [PATH, VALUE], also in roles and tenants: what one write gave to a setting; see withdrawals.go
//
// A level is "rw", "ro", "wo" (streams alone) or "none"; "*" in place of a name is for all that have no level of their own.
//
// A password is stored as argon2id in the PHC text form, an API key
// "TENANT.KEYID.SECRET" as the SHA-256 of its secret, which suffices because a
// generated secret has 192 random bits. A token is a JWT signed with HS256 (no
// other method is ever accepted) that names tenant, username and epoch, which is
// a keyed hash of the stored password, and ends after TokenLife. A ticket for a fabric is such a token with another issuer
// and the claim scope: {"fabric", "roles", "attributes"} as JSON text.
//
// # Rights
//
// Who has neither roles nor grants may do everything in the tenant's fabrics, and the user root always may. An API key with
// roles or grants has these, another one what its user has. With roles, only roles and grants count; with grants alone, what
// has no level may be read and written. A ticket never lets its bearer do more than its maker may do at that moment.
//
// # Guarantees
//
//   - Authenticate gives an Identity only for a credential that is valid by
//     what this location has applied. Nothing is open, except that a Config
//     with Open set takes a request without credentials from the machine
//     itself as root; pages of other sites in a browser there are not meant.
//   - At most HashParallel passwords are hashed at once (each takes 19 MiB for
//     some tens of milliseconds); others wait until their context ends.
//     Functions have as many slots of their own (FunctionPasswords).
//   - A user that was removed or made inactive loses tokens and keys at this
//     location as soon as that change is applied here. A token names the epoch
//     of the password it was signed under, so another password ends it too,
//     and one of a removed user is worth nothing to a new user of that name.
//   - A removal wins over concurrent changes (removals.go). So does any other withdrawal of access.
//   - An API key does not work for a later user of the same name, unless an older version created the key or both users.
//   - A user is inactive once it has received a change of credentials or permissions for an earlier user of the same name, or if it was
//     created for an earlier tenant of the same name, unless an older version made that write, or created both users or tenants.
//   - Roles and grants that were written for a dropped fabric give no access to a later one of that name.
//     Roles from a sign-in are exempt, because its mapping names fabrics only by name.
//   - A ticket is redeemed within TicketLife for the purpose that it names, and is no credential for anything else. What
//     was redeemed ends with the credential that the ticket was made with.
//   - A location gives no e-mail address to two users, of whatever tenants.
//   - Credentials of a tenant count only while its record is there and active, but for the planet's own tenant.
//   - Secrets are compared in constant time, and an unknown user costs as much
//     time as a wrong password.
//
// # What is not guaranteed
//
//   - Revocation takes as long as replication: a location that is cut off goes
//     on accepting what was valid when it was cut.
//   - Two locations may give one e-mail address at the same time. Then a login
//     by address means the first of the two by tenant and name, until one of
//     them changes.
//   - While a location runs a version without strong documents, tenant names are not reserved, so two locations may create
//     a tenant of one name at the same time. It is one tenant in the end, with what the later of them
//     said; the password that the other one took is worth nothing.
//
// # Errors
//
// The sentinels of errors.go, wrapped with what was wrong; errors.Is tells
// them apart. Failures of the fabric pass through as they are.
//
// Sources: RFC 9106 (argon2), RFC 7519 (JWT), the PHC string format.
package access
