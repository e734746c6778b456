package origin

// ForeignSeed is the kind of a node's condition if its data directory and one of its seeds are of different clusters.
// Only that node knows the condition: no leader commits it.
const ForeignSeed = "seed"

// ForeignSeedAdvice says what to do about ForeignSeed.
const ForeignSeedAdvice = "If the seed is wrong, correct --join. If the node's old cluster is no longer needed, " +
	"restart the node with an empty data directory, so that it joins the seed's cluster."
