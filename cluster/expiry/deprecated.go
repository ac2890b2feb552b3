package expiry

// Delivered means that a connection ended after its client had received the grant.
//
// Deprecated: The keeper forgets a request as soon as it is granted, so it no longer matters how
// the connections of that request end.
const Delivered End = "delivered"
