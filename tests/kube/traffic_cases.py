"""Plays cases of chaos/relay for a test, and judges them as the benches do."""

from bench import series
from chaos.relay.play import broken_promises, describe, play
from chaos.relay.site import running_site


async def play_and_judge(variant, cases, names):
    """The promises that these cases break in one lab.

    A slow recovery is repeated in new labs, and its median is judged.
    """
    results = []
    broken = []
    while names and not broken:
        async with running_site(variant) as site:
            for name in names:
                result = await play(site, cases[name])
                print(name, *map(describe, result.figures), *result.surveys, sep="\n  ")
                results.append(result)
                found = broken_promises(cases[name], result, recovery_s=series.single_run_s(variant))
                broken += [f"{name}: {one}" for one in found]
        names = series.to_repeat(variant, results)
    return broken + series.slow_recoveries(variant, results)
