import pickle

import pytest

from superlearner.core.childspec import ChildSpec
from superlearner.errors import InvalidSpec


@pytest.mark.parametrize("options", [{"recover": "yes"}, {"recover": True, "restart": "temporary"}])
def test_invalid_uses_are_rejected(options):
    with pytest.raises(InvalidSpec, match="recover="):
        ChildSpec("a", int, **options)


def test_it_is_pickled_and_defaults_to_false_in_older_pickles():
    spec = ChildSpec("a", int, recover=True)
    assert pickle.loads(pickle.dumps(spec)) == spec
    older = ChildSpec.__new__(ChildSpec)
    older.__setstate__(spec.__getstate__()[:-1])
    assert older == ChildSpec("a", int)
