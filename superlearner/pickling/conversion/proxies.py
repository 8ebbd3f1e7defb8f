"""Makes the actor proxies in a reloaded state forget their signatures: the new code may call newer methods."""

from collections.abc import Callable

from superlearner.pickling.conversion.survey import Survey, is_outside
from superlearner.pickling.objects.durable_dict import DurableDict, touch_all


def forget_signatures(survey: Survey) -> list[Callable[[], None]]:
    """Change the proxies in place, and return the functions that undo that."""
    classes = set(map(type, survey.objects.values()))
    proxy_classes = {cls for cls in classes if is_outside(cls) and hasattr(cls, "_forget_signatures")}
    if not proxy_classes:
        return []
    proxies = {key: obj for key, obj in survey.objects.items() if type(obj) in proxy_classes}
    for key in survey.with_holders(proxies):
        if type(holder := survey.objects[key]) is DurableDict:
            touch_all(holder)  # its records have the old signatures, in keys as well as in values
    return [proxy._forget_signatures() for proxy in proxies.values()]  # noqa: SLF001
