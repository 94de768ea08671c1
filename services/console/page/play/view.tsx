/** "Try to break it": the playground, or with `tour=NAME` a guided tour. */
import type { VNode } from 'preact';
import { TOURS } from '../../api/play.ts';
import { useAddress } from '../address.ts';
import { PlaygroundView } from './playground.tsx';
import { TourView } from './tour.tsx';

export function PlayView(): VNode {
  const { params } = useAddress();
  const name = TOURS.find((each) => each === params['tour']);
  return name === undefined ? <PlaygroundView /> : <TourView key={name} name={name} />;
}
