"""Own chains of a Holdfast pool. The manual is docs/build/libraries.md."""

from ._keeper import IDLE, Ownership
from ._servers import JoinError
from ._worker import Worker

__all__ = ["IDLE", "JoinError", "Ownership", "Worker"]
