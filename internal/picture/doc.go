// Package picture draws timelines as SVG, with time running from left to right.
//
// Start reading at [Canvas], which stacks horizontal lanes and places shapes in them by time. Every
// shape has a CSS class, so the document that displays the picture chooses the colors.
package picture
