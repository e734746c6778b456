package origin

// ForeignSeed is the kind of a node's condition if its data directory and one of its seeds are of different clusters.
// Only that node knows the condition: no leader commits it.
const ForeignSeed = "seed"

// ForeignSeedAdvice says what to do about ForeignSeed.
const ForeignSeedAdvice = "To join the seed's cluster, restart the node with an empty data directory; " +
	"its chains stay behind in the old one. If the seed is wrong, correct --join."
