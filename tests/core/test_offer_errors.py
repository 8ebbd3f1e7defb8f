"""Errors about operations that another process has registered."""

from superlearner.core.offers import NotOffered, OfferTaken


def test_withdrawn_offer_suggests_a_similar_name():
    message = str(NotOffered("count_seat", ("count_seats",)))
    assert "nothing was done" in message
    assert "Did you mean 'count_seats'?" in message


def test_conflict_names_the_path_or_the_name_that_is_taken():
    assert "GET /seats is used by 'old'" in str(OfferTaken("new", "old", "GET /seats"))
    assert "pass replace=True" in str(OfferTaken("new", "new"))
