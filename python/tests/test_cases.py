"""Runs the cases that the package for TypeScript passes, too. Needs `outrigger` on the path."""

import json

import pytest
from support.cases import CASES, SoldOut, app, take

import outrigger
from outrigger import Refused, Sandbox


@pytest.mark.parametrize("name", CASES)
def test_case(name: str) -> None:
    with Sandbox(app) as box:
        for step in CASES[name]:
            print(step)  # The last one has failed.
            if "refused" not in step and "throws" not in step:
                # As text, 1 is neither True nor 1.0.
                expected = step.get("effects", step.get("gives"))
                assert json.dumps(take(box, step)) == json.dumps(expected)
                continue
            with pytest.raises(Exception, match=step.get("text", step.get("throws"))) as raised:
                take(box, step)
            if "refused" in step:
                assert raised.type is {**vars(outrigger), "SoldOut": SoldOut}[step["refused"]]
            else:
                assert not isinstance(raised.value, Refused)
