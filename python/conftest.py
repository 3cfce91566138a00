"""What all tests of the package share."""

import gc


def pytest_collection_finish() -> None:
    """Some tests collect the garbage, which would otherwise visit all imported libraries."""
    gc.freeze()
