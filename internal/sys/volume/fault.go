package volume

// FaultPrefix begins an adapter's warning about a volume that takes no writes. If such a copy is busy, it waits for
// that volume, and not for a slow command.
const FaultPrefix = "its volume "
