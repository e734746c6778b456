package placement

// QuotaLevel is the feature level from which the state has a quota, and label keys may have a
// prefix, as in app.kubernetes.io/name.
const QuotaLevel = 9
