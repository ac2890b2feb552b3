package expiry

// Delivered is the end of a connection whose client has received its grant.
//
// Deprecated: The keeper forgets a request when it is granted, so the way in which its
// connections end after that has no effect.
const Delivered End = "delivered"
