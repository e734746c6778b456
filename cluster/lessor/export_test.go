package lessor

// EndOf returns when a lease ends.
var EndOf = (*Leases).expiryTime
