package pulls

import "time"

// AnswerWait is how long a complete copy that replaces an unsaved one waits for its runner to send an inventory, or to
// answer a discard, before Holdfast asks in another way (docs/internals/rules.md#s38). Some runners ignore either.
const AnswerWait = 5 * time.Second
